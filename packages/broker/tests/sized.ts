/** `full` in the soak, which sets LANEMQ_TEST_SLOW=1, else `small`. */
export function sized(small: number, full: number): number {
  return process.env['LANEMQ_TEST_SLOW'] === '1' ? full : small;
}
