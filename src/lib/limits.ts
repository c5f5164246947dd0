import { assert } from "./assert.ts";

/** The limits that users can meet: name, default and unit in one place. Flags change those marked "flag". */
export const limits = {
  /** Largest encoded command (flag --max-request-bytes). */
  requestSizeBytesMax: 1_572_864,
  /** The least that --max-request-bytes may be. */
  requestSizeBytesMin: 1_024,
  /** What gRPC accepts beyond requestSizeBytesMax, so that the clearer error above it is the one seen. */
  grpcOverheadBytes: 524_288,
  /** Operations per list of a transaction (flag --max-txn-ops). */
  txnOpsMax: 128,
  /**
   * Operations of a transaction and all that are nested in it, whatever etcd's rule leaves each of them; more where txnOpsMax is set
   * higher. Each takes some 10 microseconds on every member.
   */
  txnOpsNestedMax: 16_384,
  /** Keys and values that one delete gives back (prev_kv), in bytes; and watchers of one revision: they get no more of them. */
  previousBytesMax: 33_554_432,
  /** Levels of nested transactions: all that txnOpsMax allows, 128 with an operation each and an empty one within. etcd has no such limit. */
  txnDepthMax: 129,
  /**
   * Keys that one transaction may look at, those of its compares, ranges, counts and deletes together, nested ones and both
   * branches included: some tens of milliseconds of work, on every member.
   */
  txnKeysMax: 1_000_000,
  /** Maximum number of client connections of one gRPC proxy. The limit is lower if the process has too few file descriptors. */
  proxyConnectionsMax: 16_384,
  /** Peer URLs of one member, and characters of one of them. */
  peerUrlsMax: 32,
  peerUrlCharactersMax: 512,
  /** Longest lease, in seconds. */
  leaseTtlSecondsMax: 9_000_000_000,
  /**
   * What a lease has left at least, in seconds, after a restart or a change of leader (its TTL, where that is less): so long
   * may clients take to come back.
   */
  leaseLeftSecondsMin: 5,
  /** Leases that one command fixes or floats; fewer where that command would exceed --max-request-bytes. */
  leasesPerCommandMax: 5_000,
  /** Leases revoked in one scan of the expiry heap. */
  leaseRevokesPerScanMax: 500,
  /** Users, roles, the roles of users and the permissions of roles, together: each change of them looks at many. */
  authRecordsMax: 100_000,
  /** Maximum number of cached tokens, and of cached password comparisons. Any other is checked again. */
  tokensKnownMax: 100_000,
  /** Maximum size of one line of the audit log, in bytes. */
  auditLineBytesMax: 16_384,
  /** Maximum size of the audit lines that wait for an output that accepts no data, in bytes. Further lines are dropped. */
  auditBufferBytesMax: 4_194_304,
  /** Default storage quota, if it fits in memory (flag --quota-backend-bytes). */
  quotaBytes: 2_147_483_648,
  /** What an engine on disk keeps in memory by default, and at least (flag --storage-cache-bytes). */
  storageCacheBytes: 268_435_456,
  storageCacheBytesMin: 8_388_608,
  /** A snapshot ends where less than this would be free on its disk: the log needs it. Two segments. */
  snapshotSpareBytes: 33_554_432,
  /** Committed entries waiting to be applied before proposals are refused. */
  applyLagEntriesMax: 5_000,
  /** Proposals waiting for their answer before more are refused. */
  proposalsInFlightMax: 50_000,
  /** Bytes of proposals not yet applied before more are refused. */
  proposalBytesInFlightMax: 268_435_456,
  /**
   * Commands that are applied already, in bytes: so much of them the log keeps in memory for members that are a little behind,
   * and with so much behind the last snapshot the next is due, however few entries that is.
   */
  appliedLogBytesMax: 134_217_728,
  /** Watch responses queued to one stream before its watchers fall back to reading history. */
  watchQueueResponsesMax: 128,
  /** Bytes queued to one watch stream before the same happens. */
  watchQueueBytesMax: 8_388_608,
  /** Distinct revisions in one catch-up response of a watcher. */
  watchBatchRevisionsMax: 1_000,
  /**
   * Events of one revision for one watcher, in bytes as they are in memory: about half a million deletions of short keys. They
   * make one response; a watcher that would need a larger one is cancelled, and told so.
   */
  watchRevisionBytesMax: 134_217_728,
  /**
   * Lower bound of the process-wide limit on open gRPC streams and HTTP requests. The limit itself grows with the available
   * memory (server/api/stream-limit.ts).
   */
  streamsMin: 4_096,
  /** Watchers on one stream. */
  watchersPerStreamMax: 100_000,
  /** One message of a backup on its way to a client (Maintenance.Snapshot), as in etcd. */
  backupMessageBytes: 32_768,
  /** Backups that one member streams at a time. */
  backupsMax: 8,
  /**
   * A backup keeps compaction from freeing anything while the state is read. After waiting so long for its client, in
   * milliseconds, the rest is written to a file first, if so much, and room for a snapshot, stays free on the disk.
   */
  backupHoldMsMax: 1_000,
  backupFreeBytesMin: 268_435_456,
  /** A client that takes nothing of its backup for this long loses it, in milliseconds. */
  backupStallMsMax: 60_000,
  /** Highest revision that a restore may begin with: as many are left above it. */
  restoredRevisionMax: 4_503_599_627_370_496,
  /** Metadata (headers) of one gRPC or HTTP request. */
  headerBytesMax: 65_536,
  /**
   * File descriptors that clients' connections leave to the log, snapshots, the engine and other members; of a process that
   * may have fewer than twice as many, half.
   */
  descriptorsReserved: 1_024,
  /** Maximum number of connections to the metrics URLs, counted apart from clients. At the limit, a new connection replaces the oldest. */
  metricsConnectionsMax: 256,
  /** How long a new connection may take to show which protocol it speaks, TLS handshake included, each. */
  protocolSniffMsMax: 10_000,
  /** A connection waits so long for a member that starts. Its client has given up by then; a write in it must not be done hours later. */
  startWaitMsMax: 10_000,
  /** An HTTP/2 connection from which nothing was read for this long must answer a ping. */
  connectionSilenceMsMax: 60_000,
  /** One HTTP/2 connection keeps a turn of the event loop so long, in milliseconds, before the others are served. */
  http2TurnMsMax: 0.25,
  /** The same for all that send more than a few frames at a time, together. */
  http2TurnsMsMax: 4,
  /** Requests of one HTTP/2 connection that are not gRPC, at a time. */
  http2PlainRequestsMax: 100,
  /**
   * The end of an answer that is not gRPC's waits so long for that of its request, in milliseconds: up to there a request
   * may turn out malformed, which is told by a reset. A client that waits for the answer before it goes on gets it then.
   */
  http2AnswerHeldMsMax: 250,
  /** DATA frames with less than 64 bytes each, one after the other, of gRPC messages that go on: sound clients send one where a window ends. */
  http2CrumbsMax: 8_192,
  /** Answers to control frames that an HTTP/2 peer does not read, in bytes, before nothing more is read of it. */
  http2ControlBytesMax: 4_194_304,
  /** Answers of one HTTP/2 connection that wait for their peer, in bytes, before its further calls wait too. */
  http2QueuedBytesMax: 67_108_864,
  /** Bytes of one HTTP/2 connection kept for messages that have not arrived whole. */
  http2KeptBytesMax: 67_108_864,
  /** The same for all connections together, in bytes. Whoever has most of it loses it first. */
  unfinishedRequestBytesMax: 134_217_728,
  /** What compressed requests may take when they are opened, for all connections together, in bytes: more of them wait. */
  openedRequestBytesMax: 33_554_432,
  /**
   * What reads bring into memory from disk before it is known how large their answers are, for all clients together, in bytes,
   * those of one key and those of lists each: more of them wait.
   */
  loadedAnswerBytesMax: 134_217_728,
  /**
   * Answers that no client has read yet, of all connections together, in bytes. Large ones wait beyond it, and whoever takes
   * nothing of what waits for him loses his connection, the one with most first; so does who takes little, when others have
   * waited for long.
   */
  unreadAnswerBytesMax: 134_217_728,
  /** An HTTP/2 peer that takes nothing of what waits for it for this long loses its connection, in milliseconds. */
  http2StallMsMax: 300_000,
  /** Writes that are on their way to the log when the grace of a stop is over still have so long, in milliseconds. */
  stopWritesMsMax: 3_000,
  /**
   * Answers that are whole when the grace of a stop is over still have so long to reach their clients, in milliseconds: they
   * may tell of writes that were applied.
   */
  stopAnswersMsMax: 5_000,
  /** Keep-alive requests of one stream that wait for their answer before more are read. */
  keepAlivesInFlightPerStreamMax: 1_000,
  /** Unanswered keep-alive requests of all streams together. Above this, each stream reads one request at a time. */
  keepAlivesInFlightMax: 10_000,
  /** Versions of client libraries that the metrics tell apart, for unary calls and for streams each. */
  clientVersionsMax: 32,
  /**
   * What the command of a plain HTTP write holds beyond the value and the key in each place: tags, lengths, the
   * revisions of its conditions. A body may have what this and the keys leave of requestSizeBytesMax.
   */
  httpWriteOverheadBytes: 128,
  /**
   * Bodies of HTTP requests that have not arrived whole, of all connections together, in bytes. Beyond it the one that has been
   * coming longest is refused, of those that hold more than others.
   */
  httpUnfinishedBytesMax: 134_217_728,
  /**
   * Whole answers to HTTP requests that their clients have not taken, of all connections together, in bytes. Beyond it the connection
   * is closed that has been reading longest, of those that hold more than others.
   */
  httpUnreadBytesMax: 134_217_728,
  /** Of what the JSON gateway answers to a read: nothing else happens while it is written as JSON. */
  httpGatewayAnswerBytesMax: 4 << 20,
  /** Keys and other messages in it: each takes some 10 microseconds. */
  httpGatewayAnswerMessagesMax: 10_000,
  /** Entries of all lists in one message that the JSON gateway is asked for: a body has room for a million empty ones. */
  httpGatewayRequestEntriesMax: 30_000,
  /** Texts, numbers, lists and so on in it, whether they mean anything or not: each takes half a microsecond. */
  httpGatewayRequestValuesMax: 150_000,
  /** Keys in one plain HTTP listing, whatever limit is asked for. */
  httpListKeysMax: 1_000,
  /** Requests of one HTTP connection that were sent ahead of their answers. */
  httpPipelinedRequestsMax: 64,
  /** Time for the headers of one HTTP request to arrive, in milliseconds. */
  httpHeadersTimeoutMs: 10_000,
  /** Time for one whole HTTP request to arrive, body included, in milliseconds. */
  httpRequestTimeoutMs: 60_000,
  /** An HTTP connection between two requests is closed after this, in milliseconds. */
  httpKeepAliveTimeoutMs: 75_000,
  /** An HTTP connection on which nothing moves is closed after this, in milliseconds (readers that stall). */
  httpSocketIdleTimeoutMs: 120_000,
} as const;

assert(
  limits.httpWriteOverheadBytes < limits.requestSizeBytesMin,
  "every HTTP write has room for a key and a value",
);
assert(
  limits.requestSizeBytesMax < limits.proposalBytesInFlightMax,
  "one command must fit in the proposal window",
);
assert(limits.httpHeadersTimeoutMs <= limits.httpRequestTimeoutMs, "headers are a part of the request");
assert(limits.watchQueueBytesMax > limits.requestSizeBytesMax, "one event must fit in a watch queue");
