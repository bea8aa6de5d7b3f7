/**
 * The loops that run for every pushed message, in AssemblyScript. scripts/build-kernel.mjs compiles this file, and
 * src/codec/kernel.ts calls it. It keeps no data in memory, so all addresses belong to the caller.
 */

const quote = 0x22;
const plus = 0x2b;
const comma = 0x2c;
const minus = 0x2d;
const dot = 0x2e;
const zero = 0x30;
const colon = 0x3a;
const bracketOpen = 0x5b;
const backslash = 0x5c;
const bracketClose = 0x5d;
const braceOpen = 0x7b;
const braceClose = 0x7d;
/** `true`, `null` and the last four letters of `false`, as little-endian numbers. */
const lettersTrue = 0x65757274;
const lettersNull = 0x6c6c756e;
const lettersAlse = 0x65736c61;

/** The results of `checkJson`. */
const undecided = 0;
const json = 1;
const jsonIfUtf8 = 2;

function byteAt(p: u32): i32 {
  return load<u8>(p);
}

function isDigit(c: i32): bool {
  return u32(c - zero) < 10;
}

function skipSpace(from: u32): u32 {
  let p = from;
  while (byteAt(p) === 0x20 || byteAt(p) === 0x0a || byteAt(p) === 0x0d || byteAt(p) === 0x09) p++;
  return p;
}

/** Returns the address after the escape whose backslash is at `p`, or 0 if it is invalid. */
function skipEscape(p: u32): u32 {
  const c = byteAt(p + 1);
  if (c === quote || c === backslash) return p + 2;
  // The characters / b f n r t, and then u.
  if (c === 0x2f || c === 0x62 || c === 0x66 || c === 0x6e || c === 0x72 || c === 0x74) return p + 2;
  if (c !== 0x75) return 0;
  for (let q = p + 2; q < p + 6; q++) {
    if (!isDigit(byteAt(q)) && u32((byteAt(q) | 0x20) - 0x61) >= 6) return 0;
  }
  return p + 6;
}

/** Returns the address after the number, or 0 if there is none. */
function skipNumber(from: u32): u32 {
  let p = byteAt(from) === minus ? from + 1 : from;
  if (!isDigit(byteAt(p))) return 0;
  if (byteAt(p++) !== zero) while (isDigit(byteAt(p))) p++;
  if (byteAt(p) === dot) {
    if (!isDigit(byteAt(++p))) return 0;
    while (isDigit(byteAt(p))) p++;
  }
  // The letter e, in either case.
  if ((byteAt(p) | 0x20) === 0x65) {
    p += byteAt(p + 1) === plus || byteAt(p + 1) === minus ? 2 : 1;
    if (!isDigit(byteAt(p))) return 0;
    while (isDigit(byteAt(p))) p++;
  }
  return p;
}

/** Set by `scan`: not 0 if a string has a byte beyond ASCII. */
let hasNonAscii = 0;

/**
 * Returns the address after the value at `start`, or 0 if there is none of at most 63 levels. A byte 0 must follow somewhere. JSON
 * allows it nowhere, so no loop needs to check for the end.
 */
function scan(start: u32): u32 {
  const quotes = i8x16.splat(i8(quote));
  const backslashes = i8x16.splat(i8(backslash));
  const spaces = i8x16.splat(0x20);
  let p = start;
  let beyondAscii = 0;
  /** Below a leading 1, a bit for each open container: 1 for an object. */
  let open: u64 = 1;
  let isName = false;
  while (true) {
    if (byteAt(p) <= 0x20) p = skipSpace(p);
    const first = byteAt(p);
    if (first === quote) {
      p++;
      while (true) {
        const bytes = v128.load(p);
        const marks = v128.or(i8x16.eq(bytes, quotes), i8x16.eq(bytes, backslashes));
        const stops = i8x16.bitmask(v128.or(marks, i8x16.lt_u(bytes, spaces)));
        beyondAscii |= i8x16.bitmask(bytes) & (stops ^ (stops - 1));
        if (stops === 0) {
          p += 16;
          continue;
        }
        p += ctz(stops);
        if (byteAt(p) === quote) break;
        p = byteAt(p) === backslash ? skipEscape(p) : 0;
        if (p === 0) return 0;
      }
      p++;
      if (isName) {
        if (byteAt(p) <= 0x20) p = skipSpace(p);
        if (byteAt(p++) !== colon) return 0;
        isName = false;
        continue;
      }
    } else if (isName) return 0;
    else if (first === braceOpen || first === bracketOpen) {
      if (byteAt(++p) <= 0x20) p = skipSpace(p);
      if (byteAt(p) !== (first === braceOpen ? braceClose : bracketClose)) {
        if (open >> 63 !== 0) return 0;
        isName = first === braceOpen;
        open = (open << 1) | u64(isName);
        continue;
      }
      p++;
    } else if (load<i32>(p) === lettersTrue || load<i32>(p) === lettersNull) p += 4;
    else if (first === 0x66 && load<i32>(p + 1) === lettersAlse) p += 5;
    else {
      p = skipNumber(p);
      if (p === 0) return 0;
    }
    // A value is complete: close the containers that end here.
    while (true) {
      if (open === 1) {
        hasNonAscii = beyondAscii;
        return p;
      }
      if (byteAt(p) <= 0x20) p = skipSpace(p);
      isName = (open & 1) === 1;
      const next = byteAt(p++);
      if (next === comma) break;
      if (next !== (isName ? braceClose : bracketClose)) return 0;
      open >>= 1;
    }
  }
}

/** Whether the bytes are one JSON text of at most 63 levels. Reads up to 16 bytes from `end` on. */
export function checkJson(start: u32, end: u32): i32 {
  const following = load<u8>(end);
  store<u8>(end, 0);
  const after = scan(start);
  const isWhole = after !== 0 && skipSpace(after) === end;
  store<u8>(end, following);
  return !isWhole ? undecided : hasNonAscii === 0 ? json : jsonIfUtf8;
}

/** The address after the JSON value at `start`, or 0 if there is none that ends before `end`. Reads up to 16 bytes from `end` on. */
export function skipJson(start: u32, end: u32): u32 {
  store<u8>(end, 0);
  const after = scan(start);
  return after < end ? after : 0;
}

const prime1: u64 = (u64(0x9e3779b1) << 32) | 0x85ebca87;
const prime2: u64 = (u64(0xc2b2ae3d) << 32) | 0x27d4eb4f;
const prime3: u64 = (u64(0x165667b1) << 32) | 0x9e3779f9;
const prime4: u64 = (u64(0x85ebca77) << 32) | 0xc2b2ae63;
const prime5: u64 = (u64(0x27d4eb2f) << 32) | 0x165667c5;

function round(sum: u64, input: u64): u64 {
  return rotl<u64>(sum + input * prime2, 31) * prime1;
}

function merge(hash: u64, sum: u64): u64 {
  return (hash ^ round(0, sum)) * prime1 + prime4;
}

/** Replaces the first `end` bytes of memory with their xxh64. */
export function xxh64(end: u32, seedHigh: u32, seedLow: u32): void {
  const seed = (u64(seedHigh) << 32) | u64(seedLow);
  let p: u32 = 0;
  let hash = seed + prime5;
  if (end >= 32) {
    let a = seed + prime1 + prime2;
    let b = seed + prime2;
    let c = seed;
    let d = seed - prime1;
    for (; p + 32 <= end; p += 32) {
      a = round(a, load<u64>(p));
      b = round(b, load<u64>(p, 8));
      c = round(c, load<u64>(p, 16));
      d = round(d, load<u64>(p, 24));
    }
    hash = rotl<u64>(a, 1) + rotl<u64>(b, 7) + rotl<u64>(c, 12) + rotl<u64>(d, 18);
    hash = merge(merge(merge(merge(hash, a), b), c), d);
  }
  hash += u64(end);
  for (; p + 8 <= end; p += 8) hash = rotl<u64>(hash ^ round(0, load<u64>(p)), 27) * prime1 + prime4;
  for (; p + 4 <= end; p += 4) hash = rotl<u64>(hash ^ (u64(load<u32>(p)) * prime1), 23) * prime2 + prime3;
  for (; p < end; p++) hash = rotl<u64>(hash ^ (u64(load<u8>(p)) * prime5), 11) * prime1;
  hash = (hash ^ (hash >> 33)) * prime2;
  hash = (hash ^ (hash >> 29)) * prime3;
  store<u64>(0, hash ^ (hash >> 32));
}
