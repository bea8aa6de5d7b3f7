/** Numbers, lengths of time and names as people read them. */

const numbers = new Intl.NumberFormat('en-US');
const tenths = new Intl.NumberFormat('en-US', { maximumFractionDigits: 1, minimumFractionDigits: 1 });

export function count(value: number): string {
  return numbers.format(Math.round(value));
}

/** `3 lanes`, `1 lane`. */
export function counted(value: number, one: string, many = `${one}s`): string {
  return `${count(value)} ${value === 1 ? one : many}`;
}

/** A number per second; small ones with a tenth. */
export function rate(value: number): string {
  return value > 0 && value < 10 ? tenths.format(value) : count(value);
}

/** `61 %`, of a share from 0 to 1. */
export function percent(share: number): string {
  return `${Math.floor(share * 100)} %`;
}

const sizes = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB'] as const;

export function size(bytes: number): string {
  let at = 0;
  let value = bytes;
  for (; value >= 1024 && at < sizes.length - 1; at++) value /= 1024;
  return `${at === 0 || value >= 100 ? count(value) : tenths.format(value)} ${sizes[at]}`;
}

/** The two largest units of a length of time: `2 h 5 min`. */
export function duration(seconds: number): string {
  const whole = Math.max(0, Math.round(seconds));
  if (whole < 60) return `${whole} s`;
  const minutes = Math.floor(whole / 60);
  if (minutes < 60) return whole % 60 === 0 || minutes >= 10 ? `${minutes} min` : `${minutes} min ${whole % 60} s`;
  const hours = Math.floor(minutes / 60);
  if (hours < 24) return minutes % 60 === 0 ? `${hours} h` : `${hours} h ${minutes % 60} min`;
  const days = Math.floor(hours / 24);
  return hours % 24 === 0 || days >= 10 ? `${days} d` : `${days} d ${hours % 24} h`;
}

/** Without rounding: `1 d 30 s`. */
export function exactDuration(ms: number): string {
  const parts: string[] = [];
  let rest = ms;
  for (const [unit, size] of Object.entries({ d: 86_400_000, h: 3_600_000, min: 60_000, s: 1000, ms: 1 })) {
    if (rest >= size) parts.push(`${Math.floor(rest / size)} ${unit}`);
    rest %= size;
  }
  return parts.join(' ');
}

/** `12 ms`, `1.5 s`, `2 min`. */
export function millis(ms: number): string {
  if (ms < 1000) return `${count(Math.max(0, ms))} ms`;
  return ms < 10_000 ? `${tenths.format(ms / 1000)} s` : duration(ms / 1000);
}

/** Pops without a group are a group of their own, whose name on the wire nobody should have to know. */
export function groupName(group: string): string {
  return group === '__QUEUE_MODE__' ? 'default group' : group;
}
