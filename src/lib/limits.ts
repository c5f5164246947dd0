/**
 * Every limit that a client or an operator can reach, with its default and unit. If a comment names a flag,
 * the flag overrides the value.
 */

import { assert } from "./assert.ts";

/** The default value of each limit. */
export const limits = {
  /** Maximum size of an encoded command, in bytes (--max-request-bytes). */
  requestSizeBytesMax: 1_572_864,
  /** Smallest allowed value of --max-request-bytes. */
  requestSizeBytesMin: 1_024,
  /**
   * Bytes that the gRPC layer accepts above requestSizeBytesMax, so that a slightly oversized request gets
   * etcd's clearer "request is too large" error.
   */
  grpcOverheadBytes: 524_288,
  /** Maximum number of comparisons in a transaction, and of operations in each branch (--max-txn-ops). */
  txnOpsMax: 128,
  /**
   * Maximum total number of operations in a transaction and its nested transactions, in addition to etcd's
   * per-level rule. If txnOpsMax is set higher, that value applies. Each operation takes about 10
   * microseconds on every member.
   */
  txnOpsNestedMax: 16_384,
  /**
   * Maximum size of the previous key-value pairs (prev_kv) in one delete response, or in the watch events of
   * one revision, in bytes.
   */
  previousBytesMax: 33_554_432,
  /**
   * Maximum nesting depth of a transaction. It is the most that txnOpsMax allows: 128 levels with one
   * operation each, and an empty innermost level. etcd has no such limit.
   */
  txnDepthMax: 129,
  /**
   * Maximum number of keys that one transaction may visit in its comparisons, ranges, counts and deletes,
   * including both branches and nested transactions. This many keys take tens of milliseconds on every
   * member.
   */
  txnKeysMax: 1_000_000,
  /** Maximum number of client connections of one gRPC proxy. The limit is lower if the process has too few file descriptors. */
  proxyConnectionsMax: 16_384,
  /** Maximum number of peer URLs of one member, and maximum length of each URL. */
  peerUrlsMax: 32,
  peerUrlCharactersMax: 512,
  /** Maximum TTL of a lease, in seconds. */
  leaseTtlSecondsMax: 9_000_000_000,
  /**
   * Minimum remaining time of a lease after a restart or a leader change, in seconds, which gives clients
   * time to reconnect. A lease with a shorter TTL gets its TTL.
   */
  leaseRemainingSecondsMin: 5,
  /**
   * Maximum number of leases that one command makes fixed (the deadline is replicated) or floating (only the
   * leader knows the deadline). Fewer are included if the command would exceed --max-request-bytes.
   */
  leasesPerCommandMax: 5_000,
  /** Maximum number of expired leases that are revoked in one scan of the expiry heap. */
  leaseRevokesPerScanMax: 500,
  /**
   * Maximum total number of users, roles, role grants and permissions. Each change to them visits many of
   * these records.
   */
  authRecordsMax: 100_000,
  /**
   * Maximum number of cached auth tokens, and of cached password comparisons. A token or password that is not
   * cached is verified again.
   */
  tokensCachedMax: 100_000,
  /** Maximum size of one line of the audit log, in bytes. */
  auditLineBytesMax: 16_384,
  /** Maximum size of the audit lines that wait for an output that accepts no data, in bytes. Further lines are dropped. */
  auditBufferBytesMax: 4_194_304,
  /** Default storage quota in bytes, used if it fits in memory (--quota-backend-bytes). */
  quotaBytes: 2_147_483_648,
  /** Default and minimum cache size of the disk engine, in bytes (--storage-cache-bytes). */
  storageCacheBytes: 268_435_456,
  storageCacheBytesMin: 8_388_608,
  /**
   * Free disk space that a snapshot must leave for the WAL, in bytes (two segments). A snapshot that would
   * leave less is aborted.
   */
  snapshotSpareBytes: 33_554_432,
  /** Maximum number of committed entries that are not applied yet. Further proposals are rejected. */
  applyLagEntriesMax: 5_000,
  /** Maximum number of proposals that are waiting for their result. Further proposals are rejected. */
  proposalsInFlightMax: 50_000,
  /**
   * Maximum total size of the proposals that are not applied yet, in bytes. Further proposals are rejected.
   */
  proposalBytesInFlightMax: 268_435_456,
  /**
   * Maximum size of the applied entries that stay in memory for followers that lag slightly, in bytes. A
   * snapshot is also due once the log has grown by this much since the last snapshot, regardless of the
   * number of entries.
   */
  appliedLogBytesMax: 134_217_728,
  /**
   * Maximum number of responses queued on one watch stream. Beyond it, the stream's watchers fall back to
   * reading history.
   */
  watchQueueResponsesMax: 128,
  /**
   * Maximum size of the responses queued on one watch stream, in bytes. Beyond it, the stream's watchers fall
   * back to reading history.
   */
  watchQueueBytesMax: 8_388_608,
  /** Maximum number of distinct revisions in one response to a watcher that is catching up. */
  watchBatchRevisionsMax: 1_000,
  /**
   * Maximum in-memory size of the events of one revision for one watcher, in bytes (about half a million
   * deletions of short keys). These events must fit in one response, so a watcher that exceeds the limit is
   * cancelled with a reason.
   */
  watchRevisionBytesMax: 134_217_728,
  /**
   * Lower bound of the process-wide limit on open gRPC streams and HTTP requests. The limit itself grows with the available
   * memory (server/api/stream-limit.ts).
   */
  streamsMin: 4_096,
  /** Maximum number of watchers on one stream. */
  watchersPerStreamMax: 100_000,
  /** Size of each message of a backup stream (Maintenance.Snapshot), in bytes. It is the same as etcd's. */
  backupMessageBytes: 32_768,
  /** Maximum number of backups that one member streams concurrently. */
  backupsMax: 8,
  /**
   * Maximum total time that a backup waits for a slow client before the remainder is spilled to a file, in
   * milliseconds. While a backup reads the state, compaction cannot free anything.
   */
  backupHoldMsMax: 1_000,
  /** Free disk space that must remain after a backup is spilled to a file, in addition to the space for a snapshot, in bytes. */ backupFreeBytesMin: 268_435_456,
  /** A backup is aborted if its client reads nothing for this long, in milliseconds. */
  backupStallMsMax: 60_000,
  /**
   * Highest revision that a restored cluster may start at (2^52). It leaves as many safe integers for later
   * revisions.
   */
  restoredRevisionMax: 4_503_599_627_370_496,
  /** Maximum size of the headers (metadata) of one gRPC or HTTP request, in bytes. */
  headerBytesMax: 65_536,
  /**
   * Number of file descriptors that client connections must leave for the WAL, snapshots, the engine and
   * peers. If the process may open fewer than twice this number, half of its limit is reserved.
   */
  descriptorsReserved: 1_024,
  /** Maximum number of connections to the metrics URLs, counted apart from clients. At the limit, a new connection replaces the oldest. */
  metricsConnectionsMax: 256,
  /**
   * Time limit for the TLS handshake of a new connection, and again for detecting its protocol, in
   * milliseconds.
   */
  protocolSniffMsMax: 10_000,
  /**
   * Maximum time that a connection waits for a member to finish starting, in milliseconds. The client has
   * given up by then, and a write that it sent must not be applied hours later.
   */
  startWaitMsMax: 10_000,
  /**
   * Maximum interval between liveness checks of HTTP/2 connections, in milliseconds. The checks ping idle
   * connections and close stalled ones.
   */
  livenessCheckIntervalMsMax: 60_000,
  /**
   * Maximum time that one HTTP/2 connection may use in one event-loop iteration before other connections are
   * served, in milliseconds.
   */
  http2TimeSliceMsMax: 0.25,
  /**
   * Maximum total time per event-loop iteration for all HTTP/2 connections that send more than a few frames
   * at a time, in milliseconds.
   */
  http2TimeSliceTotalMsMax: 4,
  /** Maximum number of concurrent non-gRPC requests on one HTTP/2 connection. */
  http2PlainRequestsMax: 100,
  /**
   * Maximum time that the end of a non-gRPC response is held back until the request has ended, in
   * milliseconds. Until its end, a request can still prove malformed, which is reported by resetting the
   * stream. The limit unblocks a client that waits for the response before it finishes the request.
   */
  http2ResponseHoldMsMax: 250,
  /**
   * Maximum number of consecutive DATA frames below 64 bytes within unfinished gRPC messages. A well-behaved
   * client sends such a frame only at the end of a flow-control window.
   */
  http2TinyFramesMax: 8_192,
  /**
   * Maximum size of the replies to control frames that an HTTP/2 client has not read, in bytes. Beyond it,
   * the server stops reading from the connection.
   */
  http2ControlBytesMax: 4_194_304,
  /**
   * Maximum size of the unsent responses on one HTTP/2 connection, in bytes. Beyond it, further calls on the
   * connection wait.
   */
  http2QueuedBytesMax: 67_108_864,
  /** Maximum size of the partially received messages on one HTTP/2 connection, in bytes. */
  http2PartialMessageBytesMax: 67_108_864,
  /**
   * Maximum size of the partially received messages on all connections, in bytes. Beyond it, the largest
   * consumer is dropped first.
   */
  unfinishedRequestBytesMax: 134_217_728,
  /**
   * Maximum memory for decompressed requests on all connections, in bytes. Further compressed requests wait.
   */
  decompressedRequestBytesMax: 33_554_432,
  /**
   * Maximum memory that reads may load from disk before the sizes of their responses are known, in bytes.
   * Further reads wait. Single-key reads and range reads each have a budget of this size, shared by all
   * clients.
   */
  loadedResponseBytesMax: 134_217_728,
  /**
   * Maximum size of the responses that clients have not read yet, on all connections, in bytes. Beyond it,
   * large responses wait and the connections of clients that read nothing are closed, largest backlog first.
   * Clients that read slowly are disconnected too once others have waited for a long time.
   */
  unreadResponseBytesMax: 134_217_728,
  /**
   * An HTTP/2 connection is closed if it has unsent data and the client reads nothing for this long, in
   * milliseconds.
   */
  http2StallMsMax: 300_000,
  /**
   * Extra time after the shutdown grace period for writes that are already being appended to the log, in
   * milliseconds.
   */
  stopWritesMsMax: 3_000,
  /**
   * Extra time after the shutdown grace period for complete responses to reach their clients, in
   * milliseconds. These responses may acknowledge writes that were applied.
   */
  stopResponsesMsMax: 5_000,
  /**
   * Maximum number of pending keep-alive requests on one stream. Beyond it, the server stops reading from the
   * stream.
   */
  keepAlivesInFlightPerStreamMax: 1_000,
  /**
   * Maximum number of pending keep-alive requests on all streams. Beyond it, each stream reads one request at
   * a time.
   */
  keepAlivesInFlightMax: 10_000,
  /**
   * Maximum number of distinct client versions in metric labels, counted separately for unary calls and for
   * streams.
   */
  clientVersionsMax: 32,
  /**
   * Bytes that the command of a plain HTTP write needs in addition to its value and keys, for tags, lengths
   * and the revisions in its conditions. The body may use what this overhead and the keys leave of
   * requestSizeBytesMax.
   */
  httpWriteOverheadBytes: 128,
  /**
   * Maximum size of the partially received HTTP request bodies on all connections, in bytes. Beyond it, the
   * oldest of the larger requests is rejected.
   */
  httpUnfinishedBytesMax: 134_217_728,
  /**
   * Maximum size of the complete HTTP responses that clients have not read, on all connections, in bytes.
   * Beyond it, the connection with the oldest of the larger responses is closed.
   */
  httpUnreadBytesMax: 134_217_728,
  /**
   * Maximum size of the response to a read through the JSON gateway, in bytes. Encoding it as JSON blocks the
   * event loop.
   */
  httpGatewayResponseBytesMax: 4 << 20,
  /**
   * Maximum number of key-value pairs and other messages in a JSON gateway response. Each takes about 10
   * microseconds to encode.
   */
  httpGatewayResponseMessagesMax: 10_000,
  /**
   * Maximum total number of list entries in one JSON gateway request. Without it, a body could hold a million
   * empty entries.
   */
  httpGatewayRequestEntriesMax: 30_000,
  /**
   * Maximum number of JSON values in one JSON gateway request, including those of unknown fields. Each takes
   * about half a microsecond to parse.
   */
  httpGatewayRequestValuesMax: 150_000,
  /** Maximum number of keys in one plain HTTP listing, regardless of the requested limit. */
  httpListKeysMax: 1_000,
  /** Maximum number of pipelined requests on one HTTP connection. */
  httpPipelinedRequestsMax: 64,
  /** Time for the headers of one HTTP request to arrive, in milliseconds. */
  httpHeadersTimeoutMs: 10_000,
  /** Time for one whole HTTP request to arrive, body included, in milliseconds. */
  httpRequestTimeoutMs: 60_000,
  /** An HTTP connection that is idle between two requests is closed after this time, in milliseconds. */
  httpKeepAliveTimeoutMs: 75_000,
  /**
   * An HTTP connection with no traffic in either direction, such as that of a stalled reader, is closed after
   * this time, in milliseconds.
   */
  httpSocketIdleTimeoutMs: 120_000,
} as const;

assert(
  limits.httpWriteOverheadBytes < limits.requestSizeBytesMin,
  "the smallest request size limit must exceed the overhead of an HTTP write",
);
assert(
  limits.requestSizeBytesMax < limits.proposalBytesInFlightMax,
  "the request size limit must be below the limit on proposal bytes in flight",
);
assert(
  limits.httpHeadersTimeoutMs <= limits.httpRequestTimeoutMs,
  "the HTTP header timeout must not exceed the request timeout",
);
assert(
  limits.watchQueueBytesMax > limits.requestSizeBytesMax,
  "a watch queue must be able to hold the largest event",
);
