/**
 * Masks the credentials in an argument that may be a URL or a list of URLs. Everything up to the last `@` is masked, because
 * a password may contain unescaped `/`, `,` or `@`, and NATS accepts a token in place of the user name.
 */
export function redactCredentials(argument: string): string {
  return argument.replace(/^([a-z][a-z\d+.-]*:\/\/)?.*@/is, '$1***@');
}

/** Masks the credentials of every URL in a message. */
export function redactUrls(message: string): string {
  return message.replace(/:\/\/\S*@/g, '://***@');
}
