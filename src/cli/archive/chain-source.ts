/** Connects a chain to the server's `replayArchive`, which only the commands may import. */

import { ChainReader, type ChainReaderOptions } from "./chain-reader.ts";

/** Returns a chain in the form that `replayArchive` reads. */
export function chainSource(options: ChainReaderOptions) {
  const { store, chain } = options;
  const reader = new ChainReader(options);
  return {
    name: `chain ${chain.id} of ${store.url}`,
    base: reader.base(),
    baseTimeMs: chain.restorable.start.timeMs,
    records: reader.log(),
    manifest: () => reader.manifest,
  };
}
