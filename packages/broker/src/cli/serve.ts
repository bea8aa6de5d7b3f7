/** `lanemq serve`: runs a broker until a signal. */

import {
  type BrokerConfig,
  checkAddressLimit,
  detectMemoryLimit,
  type Environment,
  type LogLevel,
  type LogLine,
  logText,
  oneLine,
  optionTable,
  parseConfig,
} from '../platform/config/mod.ts';
import { type ExitCode, exitCode, failureText, type Terminal } from './terminal.ts';

/** A running broker, as this command uses it. */
export interface RunningBroker {
  readonly url: string;
  /** Text about the recovery of the data folder. */
  readonly recovered?: string;
  /** Takes the certificate files as they are now; null = the broker does not speak TLS. */
  readonly reloadCertificate: (() => Promise<void>) | null;
  /** Finishes the requests in progress and closes the log. */
  stop(): Promise<void>;
}

export type StartBroker = (config: BrokerConfig, log: (line: LogLine) => void) => Promise<RunningBroker>;

const levels: readonly LogLevel[] = optionTable.logLevel.choices;

function jsonLine({ level, text }: LogLine): string {
  return oneLine(JSON.stringify({ time: new Date().toISOString(), level, message: text }));
}

/** Formats the start-up line and fatal errors, which are printed at every log level. */
function jsonTerminal(terminal: Terminal): Terminal {
  return {
    ...terminal,
    out: (text) => terminal.out(jsonLine({ level: 'info', text })),
    err: (text) => terminal.err(jsonLine({ level: 'error', text })),
  };
}

function logTo(terminal: Terminal, { logLevel, logFormat }: BrokerConfig): (line: LogLine) => void {
  const least = levels.indexOf(logLevel);
  return (line) => {
    if (levels.indexOf(line.level) > least) return;
    terminal.err(
      logFormat === 'json' ? jsonLine(line) : `${new Date().toISOString()} ${line.level} ${logText(line.text)}`,
    );
  };
}

function startUpLine(version: string, config: BrokerConfig, broker: RunningBroker): string {
  const facts = [
    `data directory ${config.dataFolder}`,
    ...(broker.recovered === undefined ? [] : [broker.recovered]),
    `encryption ${config.encryptionKey === null ? 'off' : 'on'}`,
    `tokens ${config.auth === 'off' ? 'not needed' : 'required'}`,
    `new groups start at ${config.defaultSubscriptionMode}`,
  ];
  return oneLine(`lanemq ${version} listening on ${broker.url} (${facts.join('; ')})`);
}

/** Resolves with the first SIGTERM or SIGINT. A second one ends the process at once, without finishing any work. */
export function stopSignal(terminal: Terminal): Promise<string> {
  return new Promise((resolve) => {
    let signals = 0;
    const onSignal = (signal: string) => {
      signals++;
      if (signals === 1) {
        resolve(signal);
        return;
      }
      terminal.err(`${signal} again: exiting immediately`);
      process.exit(exitCode.failed);
    };
    process.on('SIGTERM', onSignal);
    process.on('SIGINT', onSignal);
  });
}

/** Runs until a signal; the result is the exit code. */
export async function serve(
  args: readonly string[],
  environment: Environment,
  terminal: Terminal,
  version: string,
  startBroker: StartBroker,
): Promise<ExitCode> {
  const parsed = parseConfig(args, environment, detectMemoryLimit());
  if (!parsed.ok) {
    for (const error of parsed.errors) terminal.err(`lanemq serve: ${oneLine(error)}`);
    terminal.err('Run `lanemq serve --help` for the options.');
    return exitCode.usage;
  }
  const { config } = parsed;
  const log = logTo(terminal, config);
  const output = config.logFormat === 'json' ? jsonTerminal(terminal) : terminal;
  // A JSON line does its own escaping.
  const shown = config.logFormat === 'json' ? String : logText;
  for (const text of parsed.warnings) log({ level: 'warn', text });
  const stopped = stopSignal(output);
  let broker: RunningBroker;
  try {
    // Under a low `ulimit -d`, loading the broker's modules would already abort the process.
    checkAddressLimit(config);
    broker = await startBroker(config, log);
  } catch (error) {
    output.err(`lanemq serve: ${failureText(error, shown)}`);
    return exitCode.failed;
  }
  const { reloadCertificate } = broker;
  // Without a listener the signal ends the process, as when its terminal closes.
  if (reloadCertificate !== null) process.on('SIGHUP', () => void reloadCertificate());
  output.out(startUpLine(version, config, broker));
  if (parsed.sources.length > 0) log({ level: 'info', text: `options: ${parsed.sources.join(', ')}` });
  const signal = await stopped;
  log({ level: 'info', text: `${signal}: stopping` });
  try {
    await broker.stop();
  } catch (error) {
    output.err(`lanemq serve: could not stop cleanly: ${failureText(error, shown)}`);
    return exitCode.failed;
  }
  log({ level: 'info', text: 'stopped' });
  return exitCode.done;
}
