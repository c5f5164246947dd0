/**
 * The main limits that a client or an operator can reach, with their defaults and units. A flag in
 * parentheses overrides the value. The limits for traffic between members are in server/peer/limits.ts.
 */

import { noteBytesMax, unverifiedNameBytesMax } from "./api/stamp.ts";
import { assert } from "./assert.ts";

/** The default value of each limit. */
export const limits = {
  /** Maximum size of an encoded command, in bytes (--max-request-bytes). */
  requestSizeBytesMax: 1_572_864,
  /** Largest allowed value of --max-request-bytes, and thus the most that the CLI reads as one value or file, in bytes. */
  valueBytesMax: 134_217_728,
  /** Smallest allowed value of --max-request-bytes. */
  requestSizeBytesMin: 1_024,
  /**
   * Bytes that the gRPC layer accepts above requestSizeBytesMax, so that a slightly oversized request gets
   * etcd's clearer "request is too large" error.
   */
  grpcOverheadBytes: 524_288,
  /**
   * Maximum size of a request message that needs no credentials, such as a login, in bytes. With authentication
   * enabled, it also applies to a Watch or LeaseKeepAlive stream that was opened without valid credentials.
   */
  anonymousRequestBytesMax: 16_384,
  /** Time for which the server discards the rest of a request that it has rejected during the upload, in milliseconds. */
  rejectedUploadMsMax: 5_000,
  /**
   * Maximum number of protobuf fields in a request, which bounds the time to decode it. A transaction may have the
   * fields of its operations in addition.
   */
  requestFieldsMax: 16_384,
  /**
   * Bytes that each version of a key counts towards a quota in addition to its key, value, note and operation. This approximates
   * the heap use of a key with one version in 64-bit V8 (measured by bench/micro/store-memory.ts). It is a
   * constant so that equal states report equal sizes on all members.
   */
  recordOverheadBytes: 256,
  /** Maximum number of prefixes that have a quota. It must be the same on all members, as must the next limit. */
  quotasMax: 1_000,
  /** Maximum length of a prefix that has a quota, in bytes. */
  quotaPrefixBytesMax: 256,
  /** Maximum number of comparisons in a transaction, and of operations in each branch (--max-txn-ops). */
  txnOpsMax: 128,
  /**
   * Maximum total number of operations in a transaction and all transactions nested in it. If --max-txn-ops
   * is higher, that value applies instead. Each operation takes about 10 microseconds on every member.
   */
  txnOpsNestedMax: 16_384,
  /**
   * Size limit for previous key-value pairs (prev_kv), in bytes. A delete outside a transaction is rejected
   * if it would return more. Watchers read the events of a revision that exceeds the limit from the history.
   */
  previousBytesMax: 33_554_432,
  /** Maximum size of the keys and values in one gRPC response, in bytes. Neither etcd nor its clients handle more. */
  responseBytesMax: 2_147_483_647,
  /**
   * Maximum depth to which transactions may be nested. It is the deepest nesting possible within the default
   * limit of 128 operations: 128 levels of one operation each, plus an empty innermost transaction. etcd has
   * no depth limit.
   */
  txnDepthMax: 129,
  /** Maximum nesting depth of a JSON or YAML file. The deepest transaction takes three levels for each of its own. */
  documentDepthMax: 512,
  /** Number of values that the aliases of a YAML file may always add, however small the file is. */
  yamlAliasValuesMax: 200_000,
  /** Size of the text that the aliases of a YAML file may always add, in characters. */
  yamlAliasTextLengthMax: 67_108_864,
  /** Size of a YAML file from which both limits for aliases grow in proportion to the size, in characters. */
  yamlAliasScaleLength: 65_536,
  /** Maximum size of one key and its value in the input of `import`, in bytes. It bounds the memory that invalid input takes. */
  importEntryBytesMax: 33_554_432,
  /**
   * Maximum number of keys that one transaction may visit in its comparisons, reads and deletes, counting
   * both branches and nested transactions. Visiting this many keys takes tens of milliseconds on every
   * member.
   */
  txnKeysMax: 1_000_000,
  /**
   * Maximum size of the keys and values that the comparisons of a replicated transaction may visit, in bytes. It must
   * be the same on all members. Once the transaction's range reads have visited as much, the remaining ones are
   * skipped, and the client receives an error instead of the response.
   */
  txnVisitedBytesMax: 268_435_456,
  /**
   * Maximum size of a response that `export`, `import` and `du` accept, in bytes. They request fewer keys at a
   * time if a response is larger, and fail only on a single value of this size.
   */
  bulkResponseBytesMax: 16_777_216,
  /** Default maximum size of the plan of an undo in the client library, which holds it in memory, in bytes. */
  clientUndoBytesMax: 67_108_864,
  /** Maximum number of peer URLs of one member, and maximum length of each URL. */
  peerUrlsMax: 32,
  peerUrlCharactersMax: 512,
  /** Maximum TTL of a lease, in seconds. */
  leaseTtlSecondsMax: 9_000_000_000,
  /**
   * After a restart or a leader change, each lease has at least this many seconds left, so that its client
   * can reconnect. The time left is never raised above the lease's TTL.
   */
  leaseRemainingSecondsMin: 5,
  /**
   * Maximum number of leases whose expiry tracking one Raft command may change. The leader replicates a lease's expiry
   * time when its client stops renewing it, and goes back to tracking the time in its own memory when renewals resume.
   */
  leasesPerCommandMax: 5_000,
  /** Maximum number of expired leases that the leader revokes each time it checks for them. */
  leaseRevokesPerScanMax: 500,
  /**
   * Maximum total number of users, roles, role grants and permissions. The limit keeps changes to users and
   * roles fast, because their cost grows with this total.
   */
  authRecordsMax: 100_000,
  /**
   * Total size of the names, password hashes and keys of those records, in bytes, from which no record is added and no
   * password hash is replaced by a longer one.
   */
  authRecordBytesMax: 16_777_216,
  /**
   * Size of the changes to users and roles that the cluster remembers, in bytes. Each change counts with the user or role before
   * and after it. All members must use the same limit.
   */
  authHistoryBytesMax: 2_097_152,
  /**
   * Maximum number of revoked tokens that are listed one by one. For an older one, its user's tokens up to the same age are all
   * invalid. All members must use the same limit.
   */
  revokedTokensMax: 1_000,
  /** Maximum size of one line of the audit log, in bytes. */
  auditLineBytesMax: 16_384,
  /**
   * Maximum size of the lines that the log or the audit log buffers while its destination is blocked, in bytes.
   * Further lines are dropped.
   */
  logBufferBytesMax: 4_194_304,
  /**
   * Default storage quota in bytes (--quota-backend-bytes). With in-memory storage, it is lowered to what
   * fits in memory.
   */
  quotaBytes: 2_147_483_648,
  /** Default and minimum cache size of the disk engine, in bytes (--storage-cache-bytes). */
  storageCacheBytes: 268_435_456,
  storageCacheBytesMin: 8_388_608,
  /**
   * Disk space that must stay free for the write-ahead log, in bytes (the size of two log files). Writing a
   * snapshot is aborted if it would leave less. The RocksDB storage engine also keeps this space free.
   */
  snapshotSpareBytes: 33_554_432,
  /** A member rejects new proposals while more than this many committed entries are waiting to be applied. */
  applyLagEntriesMax: 5_000,
  /** Maximum number of proposals that are waiting for their result. Further proposals are rejected. */
  proposalsInFlightMax: 50_000,
  /**
   * Maximum total size of the proposals that are not applied yet, in bytes. Further proposals are rejected.
   * The limit is lower on a member with little memory.
   */
  proposalBytesInFlightMax: 268_435_456,
  /**
   * Maximum size of the Raft log in memory, in bytes. Beyond it, applied entries are dropped from memory, unless a
   * follower that is receiving a snapshot will need them. Writing this much log also counts as reaching
   * --snapshot-count. The limit is lower on a member with little memory.
   */
  appliedLogBytesMax: 134_217_728,
  /**
   * Maximum number of responses queued on one watch stream. Beyond it, the stream's watchers stop receiving
   * live events and later catch up from the stored key history.
   */
  watchQueueResponsesMax: 128,
  /**
   * Maximum size of the responses queued on one watch stream, in bytes. Beyond it, the stream's watchers stop
   * receiving live events and later catch up from the stored history.
   */
  watchQueueBytesMax: 8_388_608,
  /** Maximum number of distinct revisions in one response to a watcher that is catching up. */
  watchBatchRevisionsMax: 1_000,
  /**
   * Maximum in-memory size of one response to a watcher that is catching up, in bytes (about half a million
   * deletions of short keys). The events of one revision cannot be split across responses, so a watcher that
   * exceeds the limit is cancelled.
   */
  watchRevisionBytesMax: 134_217_728,
  /**
   * Minimum memory for the connections, requests and responses of all clients, in bytes. A member with enough memory
   * allows more ("The memory budget" in server/DESIGN.md).
   */
  clientBytesMin: 67_108_864,
  /**
   * A client is a slow reader if it takes more than `slowReaderSecondsMax` to read this fraction of its unread
   * responses. Slow readers are disconnected while other responses wait for memory.
   */
  slowReaderShareMin: 0.03,
  slowReaderSecondsMax: 3,
  /** Time for which a request that is being handled cannot be dropped to free memory, in milliseconds. */
  runningRequestProtectedMs: 10_000,
  /** Maximum number of watchers on one stream. */
  watchersPerStreamMax: 100_000,
  /**
   * Number of revisions by which a watch may start beyond the store's revision. A member that lags is never this far behind, so a
   * later start is a revision of an earlier timeline.
   */
  watchRevisionsAheadMax: 10_000_000,
  /**
   * Bytes of data in each message of a backup stream (Maintenance.Snapshot), as in etcd. The last two
   * messages can be smaller.
   */
  backupMessageBytes: 32_768,
  /**
   * Maximum memory for leases and their attached keys, in bytes, however large the quota is. Beyond it, the member
   * raises NOSPACE. It keeps their number below 2^23, from which a Map whose entries come and go can fail to grow.
   */
  leaseBytesMax: 750_000_000,
  /** Longest time for which a write waits near the storage quota for a compaction to free space, in milliseconds. */
  throttledWriteMsMax: 30_000,
  /**
   * Longest time for which a member near its storage quota waits for one compaction, in milliseconds. After that, it
   * stops throttling writes, and raises NOSPACE when the quota is full.
   */
  compactionBacklogMsMax: 300_000,
  /** Maximum number of backups that one member streams concurrently. */
  backupsMax: 8,
  /** Maximum of --backup-max-age, in milliseconds (14 days). The alert rule searches 15 days for the last backup. */
  backupAgeMsMax: 1_209_600_000,
  /** Maximum size of a compressed backup after decompression, in bytes. A forged file could otherwise expand without end. */
  decodedBackupBytesMax: 128 * 2 ** 30,
  /**
   * How long a backup may wait for a slow client in total, in milliseconds. After that, the server writes the rest of
   * the backup to a temporary file and streams it from there, because a backup that is still reading the store keeps
   * compaction from freeing space. If the file cannot be created, the backup keeps waiting.
   */
  backupHoldMsMax: 1_000,
  /**
   * Disk space that must stay free when a backup for a slow client is buffered in a file, in bytes. Space for
   * the member's next snapshot is reserved on top of this.
   */ backupFreeBytesMin: 268_435_456,
  /** A backup is aborted if its client reads nothing for this long, in milliseconds. */
  backupStallMsMax: 60_000,
  /** Maximum number of archive streams (Archive.Follow) that one member serves concurrently. */
  archiveReadersMax: 8,
  /** Default size limit of the segments in an archiver's spool, in bytes. */
  archiveSpoolBytesDefault: 1_073_741_824,
  /** Bounds and default of the interval between the checkpoints of an archive stream, in milliseconds. */
  checkpointMsMin: 100,
  checkpointMsDefault: 5_000,
  checkpointMsMax: 60_000,
  /** Size of the data, as the quota counts it, above which the replay of an archive moves to a temporary RocksDB. */
  replayMemoryBytes: 67_108_864,
  /**
   * Highest revision at which a cluster restored from a backup may start (2^52). The limit leaves room for
   * later revisions within JavaScript's safe integer range.
   */
  restoredRevisionMax: 4_503_599_627_370_496,
  /** Number of timelines that a cluster remembers, including the current one. */
  timelineRecordsMax: 32,
  /** Maximum size of the headers (metadata) of one gRPC or HTTP request, in bytes. */
  headerBytesMax: 65_536,
  /**
   * Number of file descriptors that client connections may not use, so that storage and peer connections
   * always have some. At most half of the process's descriptor limit is reserved.
   */
  descriptorsReserved: 1_024,
  /**
   * Maximum number of connections to the metrics URLs, counted apart from clients. At the limit, a new
   * connection replaces the oldest. The limit is lower if the process has few file descriptors.
   */
  metricsConnectionsMax: 256,
  /**
   * Time limit for the TLS handshake of a new connection, and again for detecting its protocol, in
   * milliseconds.
   */
  protocolSniffMsMax: 10_000,
  /**
   * Maximum number of bytes that a client may send before its TLS handshake completes. OpenSSL checks every
   * signature of a chain, even of an untrusted one. A post-quantum key share and eight RSA 4096 certificates fit.
   */
  tlsHandshakeBytesMax: 16_384,
  /**
   * Maximum time that a client connection is kept waiting while the member starts, in milliseconds. Without
   * this limit, a write could be applied long after its client has given up.
   */
  startWaitMsMax: 10_000,
  /**
   * Maximum interval between liveness checks of HTTP/2 connections, in milliseconds. The checks ping idle
   * connections and close stalled ones.
   */
  livenessCheckIntervalMsMax: 60_000,
  /**
   * Once an HTTP/2 connection has used this much time in one event-loop iteration, the server moves on to
   * other connections. The value is in milliseconds.
   */
  http2TimeSliceMsMax: 0.25,
  /**
   * Time budget that all busy HTTP/2 connections share in one event-loop iteration, in milliseconds. A
   * connection is busy if it sends more than a few frames at a time.
   */
  http2TimeSliceTotalMsMax: 4,
  /** Longest time for which established connections wait while a burst of new ones is accepted, in milliseconds. */
  acceptBurstMsMax: 250,
  /** Maximum number of concurrent non-gRPC requests on one HTTP/2 connection. */
  http2PlainRequestsMax: 100,
  /**
   * How long the server delays ending a non-gRPC HTTP/2 response while the client is still sending its request, in
   * milliseconds. The delay lets the server still report a malformed request by resetting the stream. It is limited
   * because some clients finish their request only after the response has ended.
   */
  http2ResponseHoldMsMax: 250,
  /**
   * Maximum number of consecutive HTTP/2 DATA frames that are smaller than 64 bytes and do not complete a
   * gRPC message. A well-behaved client sends such a frame only when its flow-control window is nearly used
   * up.
   */
  http2TinyFramesMax: 8_192,
  /**
   * Maximum size of the unread replies to a client's HTTP/2 control frames, such as PING, in bytes. Beyond
   * it, the server stops reading from that connection.
   */
  http2ControlBytesMax: 4_194_304,
  /**
   * Maximum size of the unsent responses on one HTTP/2 connection, in bytes. Beyond it, further calls on the
   * connection wait.
   */
  http2QueuedBytesMax: 67_108_864,
  /**
   * An HTTP/2 connection is closed if it has unsent data and the client reads nothing for this long, in
   * milliseconds.
   */
  http2StallMsMax: 300_000,
  /**
   * How long a shutdown keeps waiting, after its grace period has ended, for writes that are already being
   * appended to the Raft log, in milliseconds.
   */
  stopWritesMsMax: 3_000,
  /**
   * How long a shutdown keeps waiting, after its grace period has ended, for finished responses to reach
   * their clients, in milliseconds. These responses may acknowledge writes that were applied.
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
   * Bytes that are added to the size of the keys and the value when a write through the REST API is checked against
   * --max-request-bytes. They allow for the encoding of the request.
   */
  httpWriteOverheadBytes: 128,
  /**
   * Maximum total number of list entries in one JSON gateway request or one transaction of the REST API. Without it, a
   * body could hold a million empty entries.
   */
  httpGatewayRequestEntriesMax: 30_000,
  /**
   * Maximum number of JSON values in one JSON gateway request, including those of unknown fields. Each takes
   * about half a microsecond to parse.
   */
  httpGatewayRequestValuesMax: 150_000,
  /** Maximum number of keys in one plain HTTP listing, regardless of the requested limit. */
  httpListKeysMax: 1_000,
  /**
   * A page of keys, of a key's history or of a lease's keys in the REST API ends once its keys or values reach this
   * size, in bytes.
   */
  httpPageBytesMax: 1_048_576,
  /** Maximum `limit` of `GET /v1/changes`, in change sets. */
  httpChangesPageMax: 100,
  /** Maximum number of keys that a list in the REST API shows of one lease. */
  httpSampleKeysMax: 5,
  /** Maximum total size of the keys that a list in the REST API shows of one lease, and of one key of a change set, in bytes. */
  httpSampleBytesMax: 2_048,
  /** Maximum number of pipelined requests on one HTTP connection. */
  httpPipelinedRequestsMax: 64,
  /**
   * Time for the headers of one HTTP request to arrive, in milliseconds. On HTTP-only ports, it also limits
   * the TLS handshake.
   */
  httpHeadersTimeoutMs: 10_000,
  /** Time for one whole HTTP request to arrive, body included, in milliseconds. */
  httpRequestTimeoutMs: 60_000,
  /** An HTTP connection that is idle between two requests is closed after this time, in milliseconds. */
  httpKeepAliveTimeoutMs: 75_000,
  /**
   * An HTTP connection with no traffic in either direction, such as that of a stalled reader, is closed after
   * this time, in milliseconds. JSON gateway streams, and gateway calls that await their response, use TCP
   * keepalive instead.
   */
  httpSocketIdleTimeoutMs: 120_000,
  /**
   * Maximum length of the name and of the password in `POST /v1/auth/token`, in characters. The request stays in
   * memory while it waits for its password check.
   */
  restCredentialLengthMax: 4_096,
  /** Maximum time that `GET /v1/cluster` waits for another member's status, in milliseconds. */
  clusterStatusTimeoutMs: 500,
  /**
   * Minimum time between two collections of all members' status for `GET /v1/cluster`, in milliseconds. Requests
   * within this time share one collection.
   */
  clusterStatusIntervalMsMin: 500,
  /** Maximum number of revisions whose commit times one request may ask for. The client splits longer lists. */
  commitTimesPerRequestMax: 10_000,
  /**
   * Maximum number of entries in the index that maps revisions to their commit times. The index has one entry of 24
   * bytes for each second with a write, and drops the oldest when it is full. All members must use the same limit, so
   * changing it requires a new cluster version.
   */
  commitTimeRowsMax: 250_000,
  /** Maximum size of the note of a write in UTF-8, in bytes. */
  noteBytesMax,
  /** Maximum size of the name that a client without credentials gives itself in UTF-8, in bytes. */
  unverifiedNameBytesMax,
  /**
   * Maximum size of the author in a stamp in UTF-8, in bytes. A longer name is truncated. All members must use the same
   * limit, and the disk engine stores the size in one byte.
   */
  authorBytesMax: 255,
  /** Size at which a page of changes or of past keys ends, in bytes. A change counts as 400 bytes plus its texts. */
  changePageBytesMax: 4_194_304,
  /** Time after which a query for changes returns what it has found, in milliseconds. The next page continues the search. */
  changeSearchMsMax: 1_000,
  /** Maximum number of ranges, and of authors, in one query for changes. */
  changeFiltersMax: 1_000,
  /** Maximum number of versions whose stamps one request may ask for. The client splits longer lists. */
  stampsPerRequestMax: 1_000,
} as const;

assert(
  limits.httpWriteOverheadBytes < limits.requestSizeBytesMin,
  `the minimum for --max-request-bytes (${limits.requestSizeBytesMin}) is too low: every HTTP write needs ${limits.httpWriteOverheadBytes} bytes besides its key and value; raise requestSizeBytesMin in src/lib/limits.ts`,
);
assert(
  limits.requestSizeBytesMax < limits.proposalBytesInFlightMax,
  `the limit for all pending Raft proposals (${limits.proposalBytesInFlightMax} bytes) must be larger than the limit for one request (${limits.requestSizeBytesMax} bytes); raise proposalBytesInFlightMax in src/lib/limits.ts`,
);
assert(
  limits.httpHeadersTimeoutMs <= limits.httpRequestTimeoutMs,
  `the timeout for HTTP headers (${limits.httpHeadersTimeoutMs} ms) is longer than the timeout for the whole request (${limits.httpRequestTimeoutMs} ms); lower httpHeadersTimeoutMs in src/lib/limits.ts`,
);
assert(
  limits.watchQueueBytesMax > limits.requestSizeBytesMax,
  `a watch stream's queue (${limits.watchQueueBytesMax} bytes) is too small for the event of the largest write (${limits.requestSizeBytesMax} bytes); raise watchQueueBytesMax in src/lib/limits.ts`,
);
