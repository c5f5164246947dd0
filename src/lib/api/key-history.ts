/** What the server, the client and the CLI share about searching and compacting the history of keys. */

/**
 * The gRPC metadata with which a Watch stream asks for progress notifications while its watchers still read the
 * history. etcd sends none then, and neither does a member to a stream without this metadata.
 */
export const catchUpProgressHeader = "metastore-catch-up-progress";

/** The sentence, without its full stop, that accompanies every advice to compact. */
export const compactionWarning = "A compaction ends undo for every prefix, unless there is an archive";
