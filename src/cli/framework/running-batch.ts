/** What the commands of a running `metastore batch` inherit from it. */

/** The values of connection flags, by the name of the flag. */
export type BatchFlags = Readonly<Record<string, unknown>>;

let flagsOfBatch: BatchFlags | undefined;
let environmentOfBatch: NodeJS.ProcessEnv | undefined;

/** Records that the following commands of this thread are lines of a batch with these flags. */
export function enterBatch(flags: BatchFlags): void {
  flagsOfBatch = flags;
  environmentOfBatch = { ...process.env };
}

/** Returns the environment of the running command. A batch copies it once, because listing `process.env` is slow. */
export function commandEnvironment(): NodeJS.ProcessEnv {
  return environmentOfBatch ?? process.env;
}

/**
 * Returns the flags of the running batch, or undefined outside a batch. They apply to each of its commands that does not
 * choose its own cluster.
 */
export function batchFlags(): BatchFlags | undefined {
  return flagsOfBatch;
}
