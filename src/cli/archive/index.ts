/** The continuous archive: its format, the archiver that writes it, and the reader that verifies it. See DESIGN.md. */

export { ArchiveCheck } from "./archive-check.ts";
export { Archiver } from "./archiver.ts";
export {
  ancestryOf,
  type Catalog,
  type Chain,
  concurrentWith,
  findTimeline,
  isRestorable,
  newestPoint,
  periodsOf,
  type RestorableChain,
  readCatalog,
  type TimelineEnd,
  timelineEnds,
  unreadableChainError,
} from "./catalog.ts";
export { ChainReader, type ChainReaderOptions, highestRevision, type LogEvent } from "./chain-reader.ts";
export { chainSource } from "./chain-source.ts";
export {
  type Choice,
  chooseChain,
  chooseNewest,
  newerDataWarnings,
  pointText,
  type Target,
} from "./choose-chain.ts";
export { collectErasures } from "./erasures.ts";
export type { Point } from "./format.ts";
export { defaultSpoolPath, spoolWarning } from "./spool.ts";
export { printStatus } from "./status.ts";
export { verifyArchive } from "./verify.ts";
