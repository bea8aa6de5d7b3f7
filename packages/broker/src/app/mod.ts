/** The exports of the package `lanemq`. */

export { type FolderFindings, inspectDataFolder, strangerAmong, verifyDataFolder } from '../storage/backup/verify.ts';
export { type BrokerOptions, type EmbeddedBroker, startBroker } from './embedded.ts';
export { type Broker, type BrokerConfig, parseConfig } from './server.ts';
