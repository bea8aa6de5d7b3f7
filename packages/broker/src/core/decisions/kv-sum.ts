/** The arithmetic of `incr`. It is decimal, so 0.1 + 0.2 is 0.3, and a counter reaches its bound exactly. */

/** `digits` × 10^−`scale`. */
interface Decimal {
  readonly digits: bigint;
  readonly scale: number;
}

const numberForm = /^(-?\d+)(?:\.(\d+))?(?:e([+-]?\d+))?$/i;
/** Enough for every double. It bounds the work that a stored value can cause. */
const scaleMax = 400;

/** Null unless the JSON text is a number that a counter can hold. */
function decimalOf(text: string): Decimal | null {
  const [, whole, fraction = '', exponent = '0'] = (text.length <= 2 * scaleMax && numberForm.exec(text)) || [];
  const scale = fraction.length - Number(exponent);
  if (whole === undefined || Math.abs(scale) > scaleMax) return null;
  return Math.abs(Number(text)) > Number.MAX_SAFE_INTEGER ? null : { digits: BigInt(whole + fraction), scale };
}

function textOf({ digits, scale }: Decimal): string {
  const text = String(digits < 0n ? -digits : digits).padStart(scale + 1, '0');
  const point = text.length - scale;
  const fraction = text.slice(point).replace(/0+$/, '');
  return `${digits < 0n ? '-' : ''}${text.slice(0, point)}${fraction && `.${fraction}`}`;
}

/** The JSON text of the sum; null if `value` is no number between −2^53 and 2^53. */
export function decimalSum(value: string, delta: number): string | null {
  const terms = [decimalOf(value), decimalOf(String(delta))].filter((term) => term !== null);
  if (terms.length < 2) return null;
  const scale = Math.max(0, ...terms.map((term) => term.scale));
  const [a, b] = terms.map((term) => term.digits * 10n ** BigInt(scale - term.scale));
  return textOf({ digits: a + b, scale });
}
