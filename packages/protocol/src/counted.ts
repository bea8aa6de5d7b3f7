/** A number with its noun in the right form, for messages: "1 queue", "2 queues". */
export function counted(number: number, noun: string, plural = `${noun}s`): string {
  return `${number} ${number === 1 ? noun : plural}`;
}
