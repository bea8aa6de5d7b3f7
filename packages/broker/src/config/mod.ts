/** The options of a broker process: their table, and the parser of command line and environment. */
export { isLoopback } from './loopback.ts';
export { detectMemoryLimit, stateLimitBytes, tableCapacity } from './memory-limit.ts';
export { type BrokerConfig, type LogLevel, type LogLine, type OptionName, optionTable } from './option-table.ts';
export { type Environment, type ParsedConfig, parseConfig, secretVariables } from './parse.ts';
export { redactCredentials } from './redact.ts';
export { optionsHelp, optionsMarkdown } from './tables.ts';
export { refusalText, sizeText } from './values.ts';
