/** Pops and acks jobs as JSON over one connection. */
import { type RawConnection, requestHead } from './raw-connection.ts';

export interface Delivery {
  readonly transactionId: string;
  readonly partitionId: string;
  readonly leaseId: string;
  readonly offset: number;
}

export async function call<Body>(
  connection: RawConnection,
  method: string,
  path: string,
  body?: object,
): Promise<Body> {
  const bytes = Buffer.from(body === undefined ? '' : JSON.stringify(body));
  const answer = await connection.request(
    Buffer.concat([Buffer.from(requestHead(method, `/api/v1/${path}`, bytes.length)), bytes]),
  );
  const text = answer.bytes.toString('utf8', answer.bodyStart, answer.bodyEnd);
  if (answer.status >= 300 || text.includes('"success":false')) throw new Error(`${path}: ${text.slice(0, 300)}`);
  return JSON.parse(text || 'null') as Body;
}

export async function pop(connection: RawConnection, queue: string, count: number): Promise<Delivery[]> {
  const path = `pop/queue/${queue}?batch=${count}&partitions=${count}&leaseSeconds=3600&wait=true`;
  return (await call<{ messages: Delivery[] } | null>(connection, 'GET', path))?.messages ?? [];
}

export function ack(connection: RawConnection, jobs: readonly Delivery[], fields: object): Promise<unknown> {
  const acknowledgments = jobs.map(({ transactionId, partitionId, leaseId }) => ({
    transactionId,
    partitionId,
    leaseId,
    ...fields,
  }));
  return call(connection, 'POST', 'ack/batch', { acknowledgments });
}
