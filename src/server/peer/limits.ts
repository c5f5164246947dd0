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
  /** Whether a new process of a member may speak is asked of the others, who have this long to answer ... */
  processQuestionMs: 1_000,
  /** ... and then it has this long to connect. */
  processClaimMs: 2_500,
  /** A connected process that has been silent for this long, in which it was to show that it lives, gives way to another. */
  processSilenceMs: 2_000,
  /** Connections to all listeners together. */
  connectionsMax: 1_024,
  headerBytesMax: 16_384,
  headersTimeoutMs: 10_000,
  keepAliveTimeoutMs: 60_000,
  /** An idle connection for calls is given up by the caller well before the other side gives it up. */
  callIdleMs: 15_000,
  /** The body of a call, and that of its answer. */
  callBytesMax: 1_048_576,
  /** Time for the body of a call to arrive. */
  callBodyTimeoutMs: 10_000,
  /** Calls of one peer that are being answered; connections for calls to one peer. */
  callsInFlightMax: 256,
  callConnectionsMax: 16,
  /** Connections at hand that a peer has lent, which this member cannot dial. */
  loansMax: 8,
  /** Snapshots on their way out, to different peers, and on their way in. */
  snapshotSendsMax: 2,
  snapshotReceptionsMax: 2,
  /** Members that are heard though this one has not been told of them yet. */
  guestsMax: 8,
  /** Members are asked about strangers this often at most, and have this long to answer. */
  introductionIntervalMs: 200,
  introductionTimeoutMs: 1_000,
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
assert(peerLimits.callIdleMs < peerLimits.keepAliveTimeoutMs, "the caller lets go of a connection first");
