/** A customer's pauses, and the actions that apply to it in all queues of tasks. */

import {
  CustomerAdmin,
  type CustomerChange,
  customerQueues,
  findCustomerQueues,
  pauseText,
} from '@lanemq/client/operator';
import { ask } from '../frame/dialog.tsx';
import { act } from '../frame/notices.tsx';
import { broker } from '../live/broker.ts';
import { isAllowed, useWhoAmI } from '../live/rights.tsx';
import { ActionButton } from '../parts/action-button.tsx';
import { Mark } from '../parts/mark.tsx';
import { PauseFields, pauseTermsOf } from '../parts/pause-fields.tsx';
import { Sentence } from '../parts/time.tsx';
import { type Application, jobAdmin, usePauses } from './questions.ts';

/** The page's list of queues may be incomplete. */
async function targetOf(name: string): Promise<{ readonly queues: readonly string[]; readonly admin: CustomerAdmin }> {
  const found = await findCustomerQueues(broker.value.admin, name);
  return { queues: found.queues, admin: new CustomerAdmin(broker.value.admin, name, found) };
}

function report(
  admin: CustomerAdmin,
  done: 'paused' | 'resumed' | 'erased',
  change: Promise<CustomerChange>,
): Promise<boolean> {
  const describe = async (): Promise<string> => {
    const result = await change;
    if (result.failed.length > 0) throw new Error(admin.describe(done, result));
    return admin.describe(done, result);
  };
  return act(describe, (text) => text);
}

async function askToPause(name: string): Promise<void> {
  const { queues, admin } = await targetOf(name);
  const counts = await jobAdmin.value.counts({ queues, account: name });
  ask({
    title: `Pause ${name}`,
    button: 'Pause',
    body: (
      <>
        {Object.keys(counts).length === 0 && (
          <p class="refusal">No job has the customer “{name}”. Check the spelling: the name must match exactly.</p>
        )}
        <p>
          No job of this customer starts in <strong>{queues.join(', ')}</strong>. Running jobs finish, and new ones are
          still accepted.
        </p>
        <PauseFields />
      </>
    ),
    run: (fields) => report(admin, 'paused', admin.pause(pauseTermsOf(fields))),
  });
}

async function resume(name: string): Promise<void> {
  const { admin } = await targetOf(name);
  await report(admin, 'resumed', admin.resume());
}

function askToErase(name: string): void {
  ask({
    title: 'Erase a customer',
    button: 'Erase the customer',
    preview: async () => {
      const { admin } = await targetOf(name);
      const plan = await admin.planErasure();
      if (plan.changed.length === 0 && plan.failed.length > 0) throw new Error(admin.describePlan(plan));
      if (plan.changed.length === 0) return { lines: [admin.describePlan(plan)] };
      return {
        lines: [
          admin.describePlan(plan),
          'Stop enqueuing for this customer first, because new jobs are still accepted.',
        ],
        typed: name,
        run: () => report(admin, 'erased', admin.erase()),
      };
    },
  });
}

export function Customer({ name, application }: { readonly name: string; readonly application: Application }) {
  const caller = useWhoAmI().value.value;
  const pauses = usePauses(application).value.value?.filter(({ customer }) => customer === name) ?? [];
  const known = customerQueues(application.queues);
  const isAllPaused = known.every((queue) => pauses.some(({ queues }) => queues.includes(queue)));
  const button = (text: string, right: 'read-write' | 'admin', action: (name: string) => unknown) =>
    known.some((on) => isAllowed(caller, { right, on })) && (
      <ActionButton run={() => action(name)}>{text}</ActionButton>
    );
  return (
    <section class="customer" aria-label="Customer in all queues">
      <header>
        <h2 class="name">{name}</h2>
        <div class="buttons">
          {pauses.length > 0 && button('Resume customer', 'read-write', resume)}
          {!isAllPaused && button('Pause customer …', 'read-write', askToPause)}
          {button('Erase customer …', 'admin', askToErase)}
        </div>
      </header>
      {pauses.map((pause) => (
        <p key={pause.queues[0]} class="sentence">
          <Mark state="paused" />
          <span>
            <Sentence text={pauseText(pause, 'This customer is')} />
          </span>
        </p>
      ))}
    </section>
  );
}
