/** A reporter for Node's test runner that writes a JSON array of results. */
import type { TestEvent } from 'node:test/reporters';
import { inspect } from 'node:util';
import type { Result } from './release-tests.ts';

export default async function* report(events: AsyncIterable<TestEvent>): AsyncGenerator<string> {
  const results: Result[] = [];
  for await (const { type, data } of events) {
    if (type === 'test:pass' && data.details.type !== 'suite') {
      results.push({ name: data.name, skip: Boolean(data.skip), error: undefined });
    } else if (type === 'test:fail' && Reflect.get(data.details.error, 'failureType') !== 'subtestsFailed') {
      results.push({ name: data.name, skip: false, error: inspect(data.details.error.cause) });
    } else if (type === 'test:diagnostic' && data.nesting === 0 && /^(Error|Warning): /.test(data.message)) {
      results.push({ name: 'an error outside any test', skip: false, error: data.message });
    }
  }
  yield JSON.stringify(results);
}
