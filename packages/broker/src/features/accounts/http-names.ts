/** Makes an endpoint take an account by its customer's name, as well as by its stored spelling. See names.ts. */
import { escapeAccount } from '@lanemq/protocol';
import { isEscaped } from '../../core/mod.ts';
import type { Handler } from '../../http/call.ts';
import { type Endpoint, endpoint } from '../../http/endpoint.ts';
import { comparesAccounts } from '../../http/forwarding/targets.ts';
import { type AskedShards, Refused } from '../../routing/merge/asked-shards.ts';
import type { Operation } from '../operation.ts';
import { type NameRules, storedName, useOf } from './names.ts';
import { use } from './operations.ts';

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
  /** The two spellings of a name may belong to different shards. */
  async function resolve(shards: AskedShards, { request, name }: Named<In>): Promise<In> {
    if (name === null) return request;
    const { queue } = request;
    const uses = [name, escapeAccount(name)].map(async (account) => {
      // Jobs are also listed on a queue without a separator, where an account is in every shard.
      const asked = operation.merge ? shards.of(queue) : [shards.ofPartition(queue, account)];
      const parts = await shards.askAll(asked, use, { queue, account });
      return parts.find((part) => part?.hasData) ?? parts[0];
    });
    const account = storedName(name, await Promise.all(uses), rulesOf(request));
    if (typeof account !== 'string') throw new Refused(account);
    return { ...request, account };
  }

  const resolving: Operation<Named<In>, Out> = {
    run(session, { request, name }, reply) {
      const [{ tenant }, { queue }] = [reply.caller, request];
      // A request about a spread queue only gets here unresolved in a rolling upgrade.
      if (name === null || (session.state.queues.get(tenant, queue)?.spread ?? 0) > 1)
        return operation.run(session, request, reply);
      const uses = [name, escapeAccount(name)].map((account) => useOf(session, tenant, { queue, account }));
      const account = storedName(name, uses, rulesOf(request));
      return typeof account === 'string'
        ? operation.run(session, { ...request, account }, reply)
        : session.decide(() => account, reply);
    },
    merge(shards, named, reply) {
      if (!named.comparesShards)
        return (
          operation.merge?.(shards, named.request, reply) ?? shards.engine.run(resolving, named, reply) ?? (() => {})
        );
      return resolve(shards, named).then(async (request) => {
        if (operation.merge) return (await operation.merge(shards, request, reply)) as Out;
        const shard = shards.ofPartition(request.queue, request.account ?? '');
        return (await shards.change([shard], operation, request))[0];
      });
    },
  };

  return endpoint<Named<In>, Out, Body>({
    ...declared,
    operation: resolving,
    input(sent) {
      const request = declared.input(sent);
      const [{ account }, { call }] = [request, sent.exchange];
      if (account === null || escapeAccount(account) === account) return { request, name: null, comparesShards: false };
      const isStored = rulesOf(request).trustsEscapes && isEscaped(account);
      return { request, name: isStored ? null : account, comparesShards: comparesAccounts(call, account) };
    },
    respond: (output, { request }, sent) => declared.respond(output, request, sent),
  });
}
