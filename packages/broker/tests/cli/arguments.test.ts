import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type FlagFacts, type OperandFacts, readFlags } from '../../src/cli/arguments.ts';

const flags: readonly FlagFacts[] = [
  { flag: '--group', value: 'name', meaning: '' },
  { flag: '--output', short: 'o', value: 'format', meaning: '' },
  { flag: '--dry-run', meaning: '' },
  { flag: '--yes', value: 'name', isBareAllowed: true, meaning: '' },
];
const operands: readonly OperandFacts[] = [
  { name: 'queue', required: true, meaning: '' },
  { name: 'option', repeats: true, meaning: '' },
];

function valuesOf(...args: string[]): Readonly<Record<string, string>> {
  const read = readFlags(args, flags, operands);
  assert.ok(read.ok, JSON.stringify(read));
  return Object.fromEntries(read.values);
}

function errorsOf(...args: string[]): readonly string[] {
  const read = readFlags(args, flags, operands);
  assert.ok(!read.ok);
  return read.errors;
}

describe('arguments of a command', () => {
  it('are read in any order, with values behind a space, an equals sign or a letter', () => {
    assert.deepEqual(valuesOf('--group=a=b', 'orders', '-o', 'json', 'x=1', '--dry-run', 'y='), {
      '--group': 'a=b',
      queue: 'orders',
      '--output': 'json',
      option: 'x=1\ny=',
      '--dry-run': '',
    });
  });

  it('take no flag as a value, as after an empty shell variable', () => {
    for (const flag of ['--dry-run', '--output=json'])
      assert.deepEqual(errorsOf('orders', '--group', flag), ['--group needs a value: name']);
    assert.equal(valuesOf('orders', '--group=--dry-run')['--group'], '--dry-run');
    assert.equal(valuesOf('orders', '--group', '--other')['--group'], '--other');
  });

  it('take no value away from a flag that may stand alone', () => {
    assert.deepEqual(valuesOf('--yes', 'orders'), { '--yes': '', queue: 'orders' });
    assert.deepEqual(valuesOf('--yes=orders', 'orders'), { '--yes': 'orders', queue: 'orders' });
  });

  it('may begin with a dash behind two dashes', () => {
    assert.deepEqual(valuesOf('--', '-queue'), { queue: '-queue' });
  });

  it('are refused with what is wrong and what was probably meant', () => {
    assert.deepEqual(errorsOf('orders', '--gruop', 'x'), ['unknown option --gruop; did you mean --group?']);
    assert.deepEqual(errorsOf('orders', '--group'), ['--group needs a value: name']);
    assert.deepEqual(errorsOf('orders', '--dry-run=maybe'), ['--dry-run takes no value other than true or false']);
    assert.deepEqual(errorsOf('--dry-run'), ['<queue> is required']);
  });
});
