import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseDate, parseDuration, parseSize } from '@lanemq/protocol';

describe('value parsers', () => {
  it('parse durations', () => {
    const valid = { '250ms': 250, '1h30m': 5_400_000, '1w': 604_800_000, '1.1h': 3_960_000, '2 Days 1s': 172_801_000 };
    for (const [text, ms] of Object.entries(valid)) assert.equal(parseDuration(text), ms, text);
    for (const text of ['', '5', '1M', '1h30', '1m1h', '-1s', '1,5h', '1y'])
      assert.equal(parseDuration(text), undefined, text);
  });

  it('parse sizes', () => {
    const valid = { '20GB': 2e10, '512Mi': 2 ** 29, '1.5 kib': 1536, '7': 7, '1T': 1e12 };
    for (const [text, bytes] of Object.entries(valid)) assert.equal(parseSize(text), bytes, text);
    for (const text of ['', '1.500', '1,5GB', '-1', 'GB', '99999TB']) assert.equal(parseSize(text), undefined, text);
  });

  it('parse unambiguous dates', () => {
    const ms = Date.UTC(2027, 2, 4);
    const iso = [
      '2027-03-04',
      '2027-03-04T01:00+0100',
      '2027-03-04T01:00+01',
      '2027-03-04 01:00:00+01',
      '2027-03-03T24:00Z',
    ];
    for (const text of [...iso, '2027/03/04 00:00 UTC', new Date(ms).toUTCString(), new Date(ms).toString()])
      assert.equal(parseDate(text), ms, text);
    assert.equal(parseDate('12/25/2027'), Date.UTC(2027, 11, 25));
  });

  it('reads a time without a zone as UTC, whatever the zone of the machine', (t) => {
    const zone = process.env['TZ'];
    t.after(() => (zone === undefined ? delete process.env['TZ'] : Object.assign(process.env, { TZ: zone })));
    process.env['TZ'] = 'Asia/Tokyo';
    for (const text of ['2027-03-04T09:00', '2027-03-04 09:00:00', '2027/03/04 9:00', 'March 4, 2027 9:00 am'])
      assert.equal(parseDate(text), Date.UTC(2027, 2, 4, 9), text);
    assert.equal(parseDate('2027-03-03T24:00'), Date.UTC(2027, 2, 4));
  });

  it('refuse impossible and ambiguous dates', () => {
    for (const text of [
      '2027-02-30',
      '2027-02-29T10:00Z',
      'Feb 30, 2027',
      '04/03/2027',
      '4.3.27',
      'March 4',
      'room 1',
      '',
    ])
      assert.equal(parseDate(text), undefined, text);
  });
});
