/** The password of a connection, and the parameters that restrict how the server may ask for it. */

import type { EventEmitter } from 'node:events';
import { readFile, stat } from 'node:fs/promises';
import { choiceOf, inHome, type Parameters } from './parameters.ts';

/** The requests of the server as `pg` names them, and as `require_auth` does. */
const methods: Readonly<Record<string, string>> = {
  authenticationCleartextPassword: 'password',
  authenticationMD5Password: 'md5',
  authenticationSASL: 'scram-sha-256',
};

/** @param hosts the names under which the password file may list the server */
async function readPassword(parameters: Parameters, hosts: readonly string[], port: number): Promise<string> {
  const { password, passfile = inHome('.pgpass'), dbname: database, user } = parameters;
  if (password !== undefined) return password;
  const file = await stat(passfile).catch(() => null);
  if (file !== null && (file.mode & 0o077) !== 0) {
    throw new Error(`the password file ${passfile} is ignored, because others have access to it: chmod 600`);
  }
  const { default: pgpass } = await import('pgpass/lib/helper.js');
  const lines = file === null ? [] : (await readFile(passfile, 'utf8')).split(/\r?\n/).map(pgpass.parseLine);
  const line = lines.find((each) => each && hosts.some((host) => pgpass.match({ host, port, database, user }, each)));
  if (line) return line.password;
  throw new Error('the server asks for a password: put it in the URL, PGPASSWORD or a password file');
}

/** Follows one attempt to connect. */
export class Authentication {
  readonly usesChannelBinding: boolean;
  readonly #parameters: Parameters;
  #method = 'none';
  #isBound = false;
  #isIncomplete = false;

  constructor(parameters: Parameters, usesTls: boolean) {
    const binding = choiceOf(parameters, 'channel_binding', ['disable', 'prefer', 'require']);
    this.#parameters = parameters;
    this.usesChannelBinding = usesTls && binding !== 'disable';
  }

  watch(connection: EventEmitter): void {
    for (const [event, method] of Object.entries(methods)) {
      connection.on(event, ({ mechanisms }: { readonly mechanisms?: readonly string[] }) => {
        this.#method = method;
        this.#isIncomplete = mechanisms !== undefined;
        this.#isBound = this.usesChannelBinding && mechanisms?.includes('SCRAM-SHA-256-PLUS') === true;
      });
    }
    connection.on('authenticationSASLFinal', () => {
      this.#isIncomplete = false;
    });
  }

  /** Rejects, and so sends nothing, if the server asks in a way that is not allowed. */
  async password(hosts: readonly string[], port: number): Promise<string> {
    this.#checkMethod();
    return await readPassword(this.#parameters, hosts, port);
  }

  /** Call it once connected: a server may accept a client without asking, or without proving that it knows the password. */
  checkOutcome(): void {
    this.#checkMethod();
    if (this.#isIncomplete) throw new Error('the server did not complete SCRAM authentication');
  }

  #checkMethod(): void {
    const { channel_binding: binding, require_auth: required } = this.#parameters;
    if (binding === 'require' && !this.#isBound) throw new Error('the server does not offer channel binding');
    if (required === undefined) return;
    const list = required.split(',');
    if (required.startsWith('!') ? !list.includes(`!${this.#method}`) : list.includes(this.#method)) return;
    throw new Error(`require_auth does not allow the server's method of authentication, ${this.#method}`);
  }
}
