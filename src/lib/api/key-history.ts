/** What the server, the client and the CLI share about searching and compacting the history of keys. */

/** The sentence, without its full stop, that accompanies an advice to compact if the server may have no change log. */
export const compactionWarning = "Without a change log, as in etcd, a compaction ends undo for every prefix";
