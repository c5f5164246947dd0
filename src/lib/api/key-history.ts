/** What the server, the client and the CLI share about searching and compacting the history of keys. */

/** The sentence, without its full stop, that accompanies every advice to compact. */
export const compactionWarning = "A compaction ends undo for every prefix, unless there is an archive";
