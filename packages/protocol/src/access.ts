/** Who may do what: the roles that a token can give, and what a broker says about a token. */

/** Every role of a token, the most powerful first. */
export const roles = ['admin', 'read-write', 'read-only', 'write-only'] as const;

export type Role = (typeof roles)[number];

/**
 * The right that a route asks for, with the roles that have it. These are sets, not steps: `write-only` cannot read, and
 * `read-only` cannot push.
 */
export const rolesByAccess = {
  /** No token needed. */
  public: null,
  /** Any valid token. */
  identified: roles,
  /** To store messages. */
  'write-only': ['write-only', 'read-write', 'admin'],
  /** To look at things without changing them. */
  'read-only': ['read-only', 'read-write', 'admin'],
  /** To consume, and to change what consumers change. */
  'read-write': ['read-write', 'admin'],
  /** To delete, and to change the broker itself. */
  admin: ['admin'],
} as const satisfies Readonly<Record<string, readonly Role[] | null>>;

/** Right that a route asks for. */
export type Access = keyof typeof rolesByAccess;

/** Response to `GET /api/v1/whoami`. */
export interface WhoAmI {
  /** Version of the broker. */
  readonly version: string;
  /** False if authentication is off, which makes every caller an admin. */
  readonly authentication: boolean;
  /** The token's `sub`; null when it has none, and without authentication. */
  readonly subject: string | null;
  /** Tenant that the token names; null = the default tenant. */
  readonly tenant: string | null;
  readonly roles: readonly Role[];
  /** Only of a scoped token, which has no roles. */
  readonly grants?: readonly string[];
  /** Only of a short-lived token that is limited to these partitions. */
  readonly partition?: string;
  /** Access levels that the roles grant. */
  readonly access: readonly Access[];
  /** ISO time at which the token expires; null = never. */
  readonly expiresAt: string | null;
  /** URL template for traces, with `{traceId}` as a placeholder; null if none is configured. */
  readonly traceUrl: string | null;
}
