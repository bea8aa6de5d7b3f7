/** Where this build differs from the latest release on purpose. */
import { lagNames } from './masks.ts';

export interface Correction {
  readonly reason: string;
  /** Matches a request as a failure prints it: `POST /api/v1/configure [mistyped /queue]`. */
  readonly request: RegExp;
  /**
   * Matches the accepted differences as a failure prints them: `/body/count: was 1, now 2`. Without it the request is
   * not sent, which suits a new route, or a request that would leave the two brokers with different data.
   */
  readonly accepts?: Pick<RegExp, 'test'>;
}

/** For rounds with spread queues. */
export const spreadCorrections: readonly Correction[] = [
  {
    reason: 'A page is cut by time, and the clocks of shards differ in a cluster',
    request: /partitions\/changed|partitionsLimit=|\/(audit|messages|consumer-groups\/\$group)\?/,
    accepts: /^\/body\/(entries\/|messages\/|(queue\d\/)?partitions(\/|Next))/,
  },
];

const lagDifference = new RegExp(`/(?:${lagNames.source}|lag/offset/\\w+): was (?<was>[\\d.]+), now (?<now>[\\d.]+)$`);

function isLowerLag(difference: string): boolean {
  const { was, now } = lagDifference.exec(difference)?.groups ?? {};
  return (
    Number(now) < Number(was) || /\/(text: was .* behind it\.", now |lagIsHeld: was true, now absent)/.test(difference)
  );
}

export const corrections: readonly Correction[] = [
  { reason: 'Conditional appends and `last` are new', request: /^POST \S+ \((conditional|last)\)/ },
  {
    reason: 'A transaction may have operations of the type `append`',
    request: /^POST \S*\/transaction/,
    accepts: /\/error: was .* has no type: .*, now .*"append/,
  },
  {
    reason: 'A list of changed partitions tells of deletions',
    request: /^POST \S*\/partitions\/changed/,
    accepts: /^\/body\/entries\/\d+\/reset: was absent, now true$/,
  },
  { reason: 'A pause without an end outlasts one with an end', request: /^POST \S*\/pause \[body '(\{\})?'\]/ },
  { reason: 'These routes are new', request: /^POST \S*\/(truncate|reschedule|consumers\/pause)/ },
  {
    reason: 'Cancelled messages are no lag',
    request: /^(GET|DELETE) \/api\/v1\//,
    accepts: { test: isLowerLag },
  },
  {
    reason: "Descriptors spell types as Actionbase's do, and OBJECT is one",
    request: /^\w+ \/graph\/v3\/databases\/[^/]+\/tables/,
    accepts: /\/type: was ("[A-Z_]+"|absent), now "[a-z]\w+"$|^\/body\/message: .*STRING, OBJECT/,
  },
  {
    reason: 'The deletion of a database or table returns 204',
    request: /^DELETE \/graph\/v3\/databases\/[^/ ]+(\/tables\/[^/ ]+)?($| \[)/,
    accepts: /^\/(status: was 200, now 204|headers\/content-\w+: .*, now absent|body: .*, now "")$/,
  },
  {
    reason: 'The OpenAPI document describes this build',
    request: /^GET \/openapi\.json/,
    accepts: /^\/(body|headers\/etag)/,
  },
  {
    reason: "A queue's deletion also writes its filtered groups and pools to the tenant's record",
    request: /^GET \S*\/audit/,
    accepts: /^\/body\/entries\/\d+\/effects\/records: /,
  },
];
