/** Who holds which lock, and taking one away from a holder that is gone. */

import { LaneError } from '@lanemq/client';
import { type LockHolderDetail, type LockList, limits } from '@lanemq/protocol';
import { type Call, callCommand, destroyFlags, isWanted, limitFlag } from '../call.ts';
import { age, count, lengthText } from '../printer.ts';
import { type ExitCode, exitCode } from '../terminal.ts';
import { UsageError } from '../values.ts';

async function holderOf({ client, given }: Call, name: string): Promise<LockHolderDetail> {
  const { holders } = await client.locks.get(name);
  const slot = given.number('--slot', 0, limits.lockSlotsMax - 1);
  const meant = slot === undefined ? holders : holders.filter((holder) => holder.slot === slot);
  if (meant.length === 1) return meant[0];
  if (meant.length === 0) {
    throw new LaneError({ code: 'not_found', status: 404, message: `${name} is not held` });
  }
  throw new UsageError(`${name} has ${meant.length} holders: name the --slot of one`);
}

async function release(call: Call, name: string): Promise<ExitCode> {
  const before = await holderOf(call, name);
  const { owner, since, slot } = before;
  const held = lengthText((Date.now() - Date.parse(since)) / 1000);
  const sentence = `${owner} has held ${name} for ${held} and will not be stopped: two holders may run concurrently`;
  const counts = { dryRun: true, name, ...before };
  if (!(await isWanted(call, { sentence, counts, name, isGrave: false }))) return exitCode.done;
  // Each renewal gives the holder another token.
  const { holders } = await call.client.locks.get(name);
  const now = holders.find((each) => each.slot === slot && each.owner === owner && each.since === since);
  const released = now !== undefined && (await call.client.locks.release(name, now)).released;
  call.printer.result(
    { name, slot, owner, released },
    released ? `${name} is released` : `${owner} does not hold ${name} any more: nothing was done`,
  );
  return released ? exitCode.done : exitCode.nothing;
}

export const locks = callCommand({
  name: 'locks',
  topic: 'keys',
  summary: 'List locks with their holders and expiry; force-release a lock.',
  flags: [
    { flag: '--prefix', value: 'text', meaning: 'Filter by name prefix.' },
    { flag: '--after', value: 'lock', meaning: 'Start after this lock (pagination).' },
    { ...limitFlag, meaning: 'Maximum rows: 1 to 1,000. Default 100.' },
    { flag: '--release', value: 'lock', meaning: 'Force-release this lock, so that a waiting client can acquire it.' },
    { flag: '--slot', value: 'number', meaning: 'Semaphore slot to release.' },
    ...destroyFlags,
  ],
  run: async (call) => {
    const { client, given, printer } = call;
    const released = given.text('--release');
    given.refuseWithout('--release', ['--slot']);
    if (released !== undefined) return release(call, released);
    const { locks: rows, nextAfter } = await client.admin.listLocks({
      prefix: given.text('--prefix'),
      after: given.text('--after'),
      limit: given.number('--limit', 1, 1000) ?? 100,
    });
    const more = nextAfter === null ? '' : `, and there are more: --after '${nextAfter}'`;
    printer.say(rows.length === 0 ? 'no locks are held' : `${count(rows.length, 'holder')}${more}`);
    printer.rows(rows, {
      LOCK: ({ name, namespace }: LockList['locks'][number]) => (namespace ? `${name} (in ${namespace})` : name),
      SLOT: ({ slot }) => slot,
      HOLDER: ({ owner }) => owner,
      SINCE: ({ since }) => age(since),
      UNTIL: ({ expiresAt }) => expiresAt ?? 'released',
    });
    return exitCode.done;
  },
});
