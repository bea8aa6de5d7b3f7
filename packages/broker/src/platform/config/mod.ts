/** The options of a broker process: their table, and the parser of command line and environment. */

export { logText, oneLine, terminalJson } from './control-characters.ts';
export { cleanEnvironment, type Environment, envFileErrors, variableName } from './environment.ts';
export { isLoopback } from './loopback.ts';
export {
  checkAddressLimit,
  clientLimits,
  detectMemoryLimit,
  stateLimitBytes,
  tableCapacity,
  threadLimits,
} from './memory-limit.ts';
export { type BrokerConfig, type LogLevel, type LogLine, type OptionName, optionTable } from './option-table.ts';
export {
  type NatsConfig,
  natsOptions,
  type ParsedConfig,
  parseConfig,
  parseNatsConfig,
  secretVariables,
} from './parse.ts';
export { redactCredentials, redactUrls } from './redact.ts';
export { reloading } from './reloading.ts';
export { optionsHelp, optionsMarkdown } from './tables.ts';
export { decodeLines, decodeText, EncodingError } from './text-input.ts';
export { shardsByThread, threadCount } from './threads.ts';
export { type ParsedTierUrl, parseTierUrl, type TierUrl } from './tier-url.ts';
export { parseInUnit, refusalText, sizeText } from './values.ts';
