/**
 * Assigns each profiled function to a stage of request processing (gRPC, Raft, WAL, ...), based on its source
 * file.
 */

export const IDLE = "idle";

/** Maps file paths to stages. The first matching pattern wins. */
const areas: readonly (readonly [pattern: RegExp, stage: string])[] = [
  [/node_modules\/prom-client\//, "metrics"],
  [/node_modules\/@grpc\//, "grpc"],
  [/node_modules\/rocksdb-native\//, "storage"],
  [/node_modules\//, "other packages"],
  [/^src\/codec\//, "codec"],
  [/^src\/server\/api\/http\//, "http"],
  [/^src\/server\/api\/(services\/|dispatch\/|[^/]+$)/, "services"],
  // The remaining folders of api/ count as the gRPC transport.
  [/^src\/server\/api\//, "grpc"],
  [/^src\/server\/node\//, "node"],
  [/^src\/server\/raft\//, "raft"],
  [/^src\/server\/peer\//, "peer"],
  [/^src\/server\/storage\/(wal|record-log)/, "wal"],
  [/^src\/server\/storage\//, "storage"],
  [/^src\/server\/(watch\/|mvcc\/watch)/, "watch"],
  [/^src\/server\/mvcc\//, "mvcc"],
  [/^src\/server\/state\//, "state"],
  [/^src\/server\/lease\//, "lease"],
  [/^src\/(server\/metrics|lib\/metrics)/, "metrics"],
  [/^src\/lib\/(fs|hash\/crc)/, "wal"],
  [/^src\/lib\//, "lib"],
  [/^src\/server\//, "server"],
  [/^src\//, "cli"],
  [/^node:(internal\/)?http2/, "node: http2"],
  [/^node:(internal\/)?(net|tls|_tls|stream)/, "node: net and streams"],
  [/^node:(timers|internal\/(timers|process|async|priority_queue|linkedlist))/, "node: timers and tasks"],
  [/^node:(internal\/)?fs/, "node: files"],
  [/^node:/, "node: other"],
];

/** Stages of the pseudo-functions that V8 reports when no JavaScript is running. */
const states: Readonly<Record<string, string>> = {
  "(garbage collector)": "node: gc",
  "(program)": "node: native",
  "(idle)": IDLE,
};

/**
 * Returns the stage of a function, or undefined for a V8 built-in such as Map.get, which is charged to its
 * caller. `file` is a repository path, "node:NAME", or empty.
 */
export function stageOf(functionName: string, file: string): string | undefined {
  if (file === "") return states[functionName];
  return areas.find(([pattern]) => pattern.test(file))?.[1] ?? "other";
}
