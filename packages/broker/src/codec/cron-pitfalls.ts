/** Cron expressions and time zones that the calendar accepts, but may read differently than their author. */
import type { TimerRepeat } from '../core/mod.ts';

export interface CronPitfall {
  readonly text: string;
  /** False if the calendar's reading is a common one, and so only deserves a warning. */
  readonly refuses: boolean;
}

/** Node's zone database keeps Java's old abbreviations. Each has the zone that it gets there, and the one that is meant. */
const misreadZones = new Map([
  ['ACT', ['Australia/Darwin', 'America/Rio_Branco']],
  ['ART', ['Africa/Cairo', 'America/Argentina/Buenos_Aires']],
  ['AST', ['America/Anchorage', 'America/Halifax']],
  ['BST', ['Asia/Dhaka', 'Europe/London']],
  ['ECT', ['Europe/Paris', 'America/Guayaquil']],
  ['NST', ['Pacific/Auckland', 'America/St_Johns']],
  ['SST', ['Pacific/Guadalcanal', 'Pacific/Pago_Pago']],
]);
/** These are right for many who write them. */
const sharedZones = new Map([
  ['CST', ['America/Chicago', 'Asia/Shanghai']],
  ['EST', ['America/Panama', 'America/New_York']],
  ['IST', ['Asia/Kolkata', 'Europe/Dublin']],
  ['MST', ['America/Phoenix', 'America/Denver']],
  ['PST', ['America/Los_Angeles', 'Asia/Manila']],
]);

/** An expression that names only minutes and seconds runs as often in any zone. */
const allDay = /^\s*(@hourly|(\S+\s+){1,2}\*\s+[*?]\s+\*\s+[*?])\s*$/;

function ofZone(name: string, cron: string): CronPitfall[] {
  const zones = misreadZones.get(name) ?? sharedZones.get(name);
  if (zones === undefined) return [];
  const text = `the time zone ${name} is ambiguous, and stands for ${zones[0]} here: use a full name, such as that or ${zones[1]}`;
  return [{ text, refuses: misreadZones.has(name) && !allDay.test(cron) }];
}

function ofExpression(cron: string): CronPitfall[] {
  const fields = cron.trim().split(/\s+/);
  const [, minute, hour, day, month, weekday = ''] = fields;
  // AWS requires a ? in one of its day fields, which are the hour and the month here.
  const hasAwsDays = fields.filter((field) => field === '?').length === 1 && [hour, month].includes('?');
  // AWS would read these as the hour, the day and the month. Ranges and lists prove nothing: they may have been rewritten.
  const fitsAws = !(Number(minute?.replace('*/', '')) > 24 || Number(hour) === 0 || Number(day) > 12);
  if (fields.length === 6 && hasAwsDays && fitsAws && /^(\*|\d{4})/.test(weekday)) {
    const text =
      'the cron expression has the format of AWS, but six fields start with seconds here: give only its first five, ' +
      'with weekdays as names, such as MON';
    return [{ text, refuses: true }];
  }
  if (day !== '?' || !/(^|,)[1-7]/.test(weekday)) return [];
  const text = 'weekday 1 of a cron expression is Monday here, but Sunday in Quartz: use names, such as MON';
  return [{ text, refuses: false }];
}

export function cronPitfalls({ cron, timeZone }: Pick<TimerRepeat, 'cron' | 'timeZone'>): CronPitfall[] {
  return [...ofExpression(cron), ...ofZone(timeZone.toUpperCase(), cron)];
}
