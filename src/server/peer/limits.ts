import { assert } from "../../lib/assert.ts";
import { limits } from "../../lib/limits.ts";

/** Bounds of the way between members: name, value and unit in one place. */
export const peerLimits = {
  /** One frame, and so one message or one chunk of a snapshot. Not a flag: members with other flags must get on. */
  frameBytesMax: 150_994_944,
  /** A sender begins another frame beyond this many bytes or messages. */
  frameBytesTarget: 1_048_576,
  messagesPerFrameMax: 4_096,
  /** Entries in one frame: a bound on the objects that a few bytes can turn into. */
  entriesPerFrameMax: 262_144,
  /** Messages waiting on one stream while its peer reads nothing: by kind of stream, in bytes and in number. */
  urgentQueueBytesMax: 4_194_304,
  bulkQueueBytesMax: 33_554_432,
  queueMessagesMax: 4_096,
  /** "Messages are being lost" is told at most once in this time, unless the connection changed meanwhile. */
  unreachableIntervalMs: 100,
  /** A stream shows that it lives this often ... */
  linkHeartbeatMs: 1_250,
  /** ... and is given up after so many of these times without a byte: 5 s. */
  linkSilenceHeartbeatsMax: 4,
  /** From the first packet to the answer on the upgrade, TLS included. */
  dialTimeoutMs: 5_000,
  /** Pauses between attempts to connect: the first, and what doubling ends at. Each is halved to whole by chance. */
  redialMsMin: 50,
  redialMsMax: 1_000,
  /** If an attempt has had no result for this long, the peer's next URL is dialled concurrently. */
  dialStaggerMs: 500,
  /** Maximum number of URLs from a peer's handshake that are dialled. */
  announcedUrlsMax: 4,
  /** A member stops once a peer has reported a duplicate of it for this long, with no gap longer than the second value. */
  duplicateReportMsMin: 10_000,
  duplicateReportGapMsMax: 3_000,
  /** How long a member stays suspended after an unverified report that it is superseded. */
  suspensionMs: 5_000,
  /** How long a peer's response with a different cluster fingerprint counts towards a majority. */
  foreignReportMsMax: 30_000,
  /** A connected process that has been silent for this long, in which it was to show that it lives, gives way to another. */
  processSilenceMs: 2_000,
  /** Connections to all listeners together. */
  connectionsMax: 1_024,
  headerBytesMax: 16_384,
  headersTimeoutMs: 10_000,
  keepAliveTimeoutMs: 60_000,
  /** The body of a call, and that of its answer. */
  callBytesMax: 1_048_576,
  /** Maximum number of calls in flight on one connection, in each direction. Further calls wait at the caller. */
  callsInFlightMax: 256,
  /** No call or response is sent while a connection has this many unsent bytes. */
  callQueueBytesMax: 33_554_432,
  /** Snapshots on their way out, to different peers, and on their way in. */
  snapshotSendsMax: 2,
  snapshotReceptionsMax: 2,
  /** Maximum number of connected peers that are not in this member's membership yet. */
  provisionalPeersMax: 8,
  /** No byte of a snapshot moved for this long: given up, on both sides. */
  snapshotStallMs: 30_000,
  /** From the last byte to the answer: the receiver makes the state durable meanwhile. */
  snapshotAnswerMs: 300_000,
  /**
   * A peer that has answered that it cannot keep a snapshot, as without room on its disk, is sent the next one so much later,
   * twice as much each time, up to the second.
   */
  snapshotRetryMsMin: 1_000,
  snapshotRetryMsMax: 60_000,
  /** GET /members of another cluster. */
  membersBytesMax: 1_048_576,
  /** What is queued may still leave, and calls be answered, when the network closes. */
  closeGraceMs: 500,
} as const;

/** The same names with other values, for tests. */
export type PeerLimits = { readonly [name in keyof typeof peerLimits]: number };

export function queueBytesMaxOf(channel: "urgent" | "bulk", limits: PeerLimits): number {
  return channel === "urgent" ? limits.urgentQueueBytesMax : limits.bulkQueueBytesMax;
}

assert(
  peerLimits.frameBytesMax > limits.proposalBytesInFlightMax / 2 + 2 * peerLimits.frameBytesTarget,
  "the largest entry that --max-request-bytes allows fits in a frame",
);
