/** A directory cannot be repaired, for a reason that the operator can act on. */
export class RepairError extends Error {
  readonly code = 'EREPAIR';
  override readonly name = 'RepairError';
}
