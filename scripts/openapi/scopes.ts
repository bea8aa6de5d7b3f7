/** Derives from the OpenAPI document which parameters narrow a call, and which of them each route reads. */
import { referencedBy, resolve, type Schema, type Schemas } from './schema.ts';

interface OperationObject {
  readonly parameters?: readonly { readonly name: string; readonly in: string }[];
  readonly requestBody?: { readonly content: Record<string, { readonly schema: Schema }> };
  readonly responses: Record<string, object>;
}

export interface ApiDocument {
  readonly paths: Record<string, Record<string, OperationObject>>;
  readonly components: { readonly schemas: Schemas };
}

export interface DeclaredRoute {
  readonly method: string;
  /** With `*` for each name. */
  readonly path: string;
  readonly names: readonly string[];
  readonly query: readonly string[];
  /** Fields at the top level. */
  readonly body: readonly string[];
}

/** Parameters that shape a response or a delivery, or allow more. Every other one counts as narrowing, so a new one does too. */
const selectNothing = `afterwards autoAck autopilot batch commitOnDelivery conflation consumer continues deleteMetadata
  destination each force frames groupBy includePartitions keepStatusCodes kind leaseSeconds logId longs mode onlyPaused overridden partitionsAfter
  partitionsLimit perPartition perSecond progressAfter required retryPolicy sort stats stepSeconds subscriptionFrom
  subscriptionMode tellLease timeout toAllGroups top txn wait waitIfUnknown waitMs anyOf`.split(/\s+/);

/** The command line's word for a partition. */
const synonyms = ['lane'];

/** These describe a key, lock, timer or position that other fields name. They are neither part of its address nor a condition. */
export const itemLabels = ['error', 'id', 'index', 'messageId', 'name', 'phase', 'status', 'text', 'timestamp'];

function fieldsOf(schema: Schema, named: Schemas): string[] {
  const { properties = {}, anyOf = [] } = resolve(schema, named);
  return [...Object.keys(properties), ...anyOf.flatMap((each) => fieldsOf(each, named))];
}

export function declaredRoutes({ paths, components }: ApiDocument): DeclaredRoute[] {
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, { parameters = [], requestBody }]) => {
      const namesIn = (place: string) => parameters.filter((each) => each.in === place).map(({ name }) => name);
      return {
        method: method.toUpperCase(),
        path: path.replace(/\{\w+\}/g, '*'),
        names: namesIn('path'),
        query: namesIn('query'),
        body: fieldsOf(requestBody?.content['application/json'].schema ?? {}, components.schemas),
      };
    }),
  );
}

/** The names in all paths and queries, and in the bodies of deletions and of changes that have a dry run. */
export function narrowingNames(routes: readonly DeclaredRoute[]): string[] {
  const declared = routes.flatMap(({ method, names, query, body }) => [
    ...names,
    ...query,
    ...(method === 'DELETE' || body.includes('dryRun') ? body : []),
  ]);
  const stale = selectNothing.filter((name) => !declared.includes(name));
  if (stale.length > 0) throw new Error(`remove ${stale.join(', ')} from scripts/openapi/scopes.ts`);
  return [...new Set([...declared, ...synonyms])].filter((name) => !selectNothing.includes(name)).sort();
}

/** The field names of each object schema in a part of the document, or referred to by it. */
function objectsIn(part: object, named: Schemas): string[][] {
  const objects: string[][] = [];
  JSON.stringify([part, referencedBy(part, named)], (_, value: Schema | null) => {
    if (value?.type === 'object' && value.properties) objects.push(Object.keys(value.properties));
    return value;
  });
  return objects;
}

/** Fields that no request has, of the returned objects that also have a narrowing field. */
function responseOnlyNames(document: ApiDocument): string[] {
  const { schemas } = document.components;
  const routes = declaredRoutes(document);
  const narrowing = narrowingNames(routes);
  const operations = Object.values(document.paths).flatMap((methods) => Object.values(methods));
  const requested = new Set([
    ...routes.flatMap(({ names, query }) => [...names, ...query]),
    ...objectsIn(
      operations.map(({ requestBody }) => requestBody),
      schemas,
    ).flat(),
  ]);
  const successes = operations.flatMap(({ responses }) =>
    Object.entries(responses).filter(([status]) => status < '300'),
  );
  const returned = objectsIn(successes, schemas).filter((names) => names.some((name) => narrowing.includes(name)));
  return [...new Set(returned.flat())].filter((name) => !requested.has(name)).sort();
}

/** The source of the broker's table, for ignored-scope.ts. */
export function declaredParametersSource(document: ApiDocument): string {
  const routes = declaredRoutes(document);
  const listed = (names: readonly string[]) => `[${names.map((name) => `'${name}'`).join(', ')}]`;
  const rows = routes
    .filter(({ query }) => query.length > 0)
    .map(({ method, path, query }) => `  '${method} ${path}': ${listed(query)},\n`);
  return `// Generated by scripts/generate-docs.mjs from the operations in scripts/openapi. Do not edit.

/** Parameters by which some route of the API selects what it acts on. */
export const narrowingNames: readonly string[] = ${listed(narrowingNames(routes))};

/** Those that only describe a key, lock, timer or position. */
export const itemLabels: readonly string[] = ${listed(itemLabels)};

/** Fields that only responses have. They show that a body was made from a returned object. */
export const responseOnlyNames: readonly string[] = ${listed(responseOnlyNames(document))};

/** The query parameters of each route that has any. */
export const queryParameters: Readonly<Record<string, readonly string[]>> = {
${rows.join('')}};
`;
}
