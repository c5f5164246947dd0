/** Collects the tuning constants for communication between members in one place. */

import { assert } from "../../lib/assert.ts";
import { limits } from "../../lib/limits.ts";

/** Size limits and timeouts of the peer transport. */
export const peerLimits = {
  /**
   * Maximum payload of a frame between members, in bytes, and therefore of one Raft message or snapshot
   * chunk. It is fixed so that members with different flags stay compatible.
   */
  frameBytesMax: 150_994_944,
  /**
   * Target size of a frame sent to a peer. A message that does not fit goes into the next frame. A message
   * that is larger than the target gets a frame of its own.
   */
  frameBytesTarget: 1_048_576,
  messagesPerFrameMax: 4_096,
  /**
   * Maximum number of log entries in a frame between members. This bounds the number of objects that decoding
   * a small payload can allocate.
   */
  entriesPerFrameMax: 262_144,
  /**
   * Limits on the Raft messages waiting to be sent to one peer. Each peer has two queues: "bulk" for appends
   * and proposals, and "urgent" for all other messages. Each queue is limited in bytes and in number of
   * messages. An empty queue accepts a message of any size.
   */
  urgentQueueBytesMax: 4_194_304,
  bulkQueueBytesMax: 33_554_432,
  queueMessagesMax: 4_096,
  /**
   * Minimum interval between reports to Raft that a peer is unreachable. After a connection opens or closes,
   * the next report is not delayed.
   */
  unreachableIntervalMs: 100,
  /**
   * Interval between keepalive pings on a connection to another member. The pings are unrelated to Raft
   * heartbeats.
   */
  linkHeartbeatMs: 1_250,
  /**
   * A connection to another member is closed if no data arrives for about this many keepalive intervals (4 to
   * 5 s in total).
   */
  linkSilenceHeartbeatsMax: 4,
  /**
   * Timeout for an attempt to connect to a peer, from its start to the peer's first HTTP response, including
   * the DNS lookup and the TLS handshake.
   */
  dialTimeoutMs: 5_000,
  /**
   * Initial and maximum delay before dialling a peer again after all of its URLs have failed. The delay
   * doubles each time, and the actual wait is a random 50 to 100 % of it.
   */
  redialMsMin: 50,
  redialMsMax: 1_000,
  /**
   * If an attempt to connect to a peer has had no result for this long, the peer's next URL is dialled
   * concurrently.
   */
  dialStaggerMs: 500,
  /** Maximum number of URLs from a peer's handshake that are dialled. */
  announcedUrlsMax: 4,
  /**
   * This member shuts down if a peer reports continuously for this long that a second process is using this
   * member's id. The timer restarts after a long gap between reports (`duplicateReportGapMsMax`).
   */
  duplicateReportMsMin: 10_000,
  duplicateReportGapMsMax: 3_000,
  /**
   * How long a member rejects writes and linearizable reads after an unknown peer claims that the member's
   * data was lost or rolled back. The member pauses instead of shutting down, because it cannot verify the
   * claim.
   */
  suspensionMs: 5_000,
  /**
   * How long a member remembers that a peer turned out to belong to another cluster with the same cluster id.
   * The member shuts down if it remembers this about a majority of the voters (at least two) at once.
   */
  foreignReportMsMax: 30_000,
  /**
   * If a peer's connected process has sent nothing for this long, a new process with the same member id may
   * replace it.
   */
  processSilenceMs: 2_000,
  /**
   * Maximum number of connections across all peer listeners. The limit is lowered to an eighth of the
   * process's file descriptor limit if that is less. An unfinished TLS handshake takes about 90 KiB.
   */
  connectionsMax: 256,
  headerBytesMax: 16_384,
  headersTimeoutMs: 10_000,
  keepAliveTimeoutMs: 60_000,
  /** Maximum size of the request or response body of a peer RPC. */
  callBytesMax: 1_048_576,
  /**
   * Maximum number of RPCs in flight on one connection, in each direction. The caller queues further RPCs.
   */
  callsInFlightMax: 256,
  /** No RPC request or response is sent while a connection has more than this many unsent bytes. */
  callQueueBytesMax: 33_554_432,
  /**
   * Maximum number of concurrent outgoing snapshot transfers. `snapshotReceptionsMax` is the same limit for
   * incoming transfers.
   */
  snapshotSendsMax: 2,
  snapshotReceptionsMax: 2,
  /** Maximum number of connected peers that are not in this member's membership yet. */
  provisionalPeersMax: 8,
  /** Either side aborts a snapshot transfer that has made no progress for this long. */
  snapshotStallMs: 30_000,
  /**
   * Timeout for the response after the last byte of a snapshot. The receiver makes the snapshot durable
   * during this time.
   */
  snapshotResponseMs: 300_000,
  /**
   * Initial and maximum backoff before another snapshot is sent to a peer that could not store the previous
   * one, for example because its disk is full. The backoff doubles each time.
   */
  snapshotRetryMsMin: 1_000,
  snapshotRetryMsMax: 60_000,
  /** Maximum size of a `GET /members` response from another member. */
  membersBytesMax: 1_048_576,
  /** Grace period at shutdown for sending queued messages and finishing requests in flight. */
  closeGraceMs: 500,
} as const;

/**
 * The size limits and timeouts for communication between members. Each is typed as a plain number, so that
 * tests can override it.
 */
export type PeerLimits = { readonly [name in keyof typeof peerLimits]: number };

export function queueBytesMaxOf(channel: "urgent" | "bulk", limits: PeerLimits): number {
  return channel === "urgent" ? limits.urgentQueueBytesMax : limits.bulkQueueBytesMax;
}

assert(
  peerLimits.frameBytesMax > limits.proposalBytesInFlightMax / 2 + 2 * peerLimits.frameBytesTarget,
  `peerLimits.frameBytesMax (${peerLimits.frameBytesMax} bytes) is too small to send the largest allowed Raft entry to a peer; raise it, or lower limits.proposalBytesInFlightMax`,
);
assert(
  peerLimits.suspensionMs > peerLimits.redialMsMax + peerLimits.announcedUrlsMax * peerLimits.dialStaggerMs,
  `a suspension (${peerLimits.suspensionMs} ms) would end before the peer that caused it dials again; raise peerLimits.suspensionMs`,
);
