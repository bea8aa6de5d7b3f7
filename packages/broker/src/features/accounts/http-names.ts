/** Makes an endpoint take an account by its customer's name, as well as by its stored spelling. See names.ts. */
import { escapeAccount } from '@lanemq/protocol';
import { isEscaped, type Refusal } from '../../core/mod.ts';
import type { Handler } from '../../http/call.ts';
import { type Endpoint, endpoint } from '../../http/endpoint.ts';
import { comparesAccounts } from '../../http/forwarding/targets.ts';
import { type AskedShards, Refused } from '../../routing/merge/asked-shards.ts';
import type { Operation } from '../operation.ts';
import { type NameRules, storedName, useOf } from './names.ts';
import { use } from './operations.ts';
import type { AccountUse } from './views.ts';

interface Named<In> {
  readonly request: In;
  /** Null = the request's account is taken as it is. */
  readonly name: string | null;
  readonly comparesShards: boolean;
}

export function accountEndpoint<
  In extends { readonly queue: string; readonly account: string | null },
  Out extends object,
  Body = undefined,
>({
  operation,
  names: rulesOf = () => ({}),
  ...declared
}: Omit<Endpoint<In, Out, Body, never>, 'operation'> & {
  readonly operation: Operation<In, Out>;
  readonly names?: (request: NoInfer<In>) => NameRules;
}): Handler {
  function withStoredName(request: In, name: string, uses: readonly (AccountUse | null)[]): In | Refusal {
    const account = storedName(name, uses, rulesOf(request));
    return typeof account === 'string' ? { ...request, account } : account;
  }

  /** The two spellings of a name may belong to different shards. */
  async function resolve(shards: AskedShards, { request, name }: Named<In>): Promise<In> {
    if (name === null) return request;
    const { queue } = request;
    const uses = [name, escapeAccount(name)].map(async (account) => {
      // Without a separator, an account is in every shard. And before its first worker, only some shards know a task queue.
      const numbers = shards.of(queue);
      const parts = await shards.askAll(numbers, use, { queue, account });
      const own = parts[numbers.indexOf(shards.ofPartition(queue, account))];
      return parts.find((part) => part?.hasData) ?? own ?? parts.find((part) => part !== null) ?? null;
    });
    const resolved = withStoredName(request, name, await Promise.all(uses));
    if ('ok' in resolved) throw new Refused(resolved);
    return resolved;
  }

  const resolving: Operation<Named<In>, Out> = {
    run(session, { request, name }, reply) {
      const [{ tenant }, { queue }] = [reply.caller, request];
      if (name === null) return operation.run(session, request, reply);
      const uses = [name, escapeAccount(name)].map((account) => useOf(session, tenant, { queue, account }));
      const resolved = withStoredName(request, name, uses);
      if (!('ok' in resolved)) return operation.run(session, resolved, reply);
      return session.decide(() => resolved, reply);
    },
    merge(shards, named, reply) {
      if (!named.comparesShards)
        return (
          operation.merge?.(shards, named.request, reply) ?? shards.engine.run(resolving, named, reply) ?? (() => {})
        );
      return resolve(shards, named).then(async (request) => {
        if (operation.merge) return (await operation.merge(shards, request, reply)) as Out;
        const [outcome] = await shards.change(
          [shards.ofPartition(request.queue, request.account ?? '')],
          operation,
          request,
        );
        return outcome;
      });
    },
  };

  return endpoint<Named<In>, Out, Body>({
    ...declared,
    operation: resolving,
    input(sent) {
      const request = declared.input(sent);
      const { account } = request;
      if (account === null || escapeAccount(account) === account) return { request, name: null, comparesShards: false };
      const isStored = rulesOf(request).trustsEscapes && isEscaped(account);
      return { request, name: isStored ? null : account, comparesShards: comparesAccounts(account) };
    },
    endsWait: (output, { request }) => declared.endsWait?.(output, request) === true,
    respond: (output, { request }, sent) => declared.respond(output, request, sent),
  });
}
