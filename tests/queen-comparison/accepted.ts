/** The differences that stay. The test requires that each occurs, and that docs/reference/compatibility.md lists it. */

export interface Accepted {
  /** Matches `scenario request path: difference`. */
  readonly finding: RegExp;
  /** Words of the row in the manual. */
  readonly row: string;
}

export const accepted: readonly Accepted[] = [];
