/** The exports of the package `lanemq`. */

export { type BrokerOptions, type EmbeddedBroker, startBroker } from './embedded.ts';
export {
  type Broker,
  type BrokerConfig,
  type FolderFindings,
  inspectDataFolder,
  parseConfig,
  strangerAmong,
  verifyDataFolder,
} from './server.ts';
