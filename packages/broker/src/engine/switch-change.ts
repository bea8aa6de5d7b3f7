/** A change of the switches of features. What is missing stays. */
import type { SwitchesRecord } from '../core/mod.ts';

export type SwitchChange = { readonly [Name in keyof SwitchesRecord]?: boolean };
