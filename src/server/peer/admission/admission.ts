/**
 * Admission control for peer connections. Raft is only safe if all members belong to the same cluster, keep
 * their data and run as a single process. The rules in this file check these assumptions against the
 * handshake, before any Raft message is delivered. ../DESIGN.md explains each rule.
 */

import type { Clock } from "../../../lib/clock.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { Config } from "../../config/index.ts";
import type { StopReason } from "../../node/index.ts";
import { clusterVersionBaseline, clusterVersionText } from "../../state/index.ts";
import type { Handshake } from "../http/headers.ts";
import type { PeerLimits } from "../limits.ts";
import type { PeerIdentity, PeerStatus } from "../types.ts";

/**
 * What the TLS certificate of a connecting peer proves about its identity.
 *
 * - `member`: the certificate names the member that the peer claims to be, or names are not checked.
 * - `host`: the certificate looks like a member's, but does not name the member that the peer claims to be.
 * - `client`: the certificate does not name that member and looks like a client's, for example because it
 *   names no host.
 */
export type Credential = "member" | "host" | "client";

export interface Rejection {
  readonly isAdmitted: false;
  readonly rule: RuleName;
  readonly status: number;
  readonly message: string;
  /**
   * Set if the peer's handshake revealed a problem with this member itself, such as lost data. It says why
   * this member must shut down or pause serving.
   */
  readonly stop: StopReason | undefined;
}

export interface Acceptance {
  readonly isAdmitted: true;
  readonly peer: bigint;
  /**
   * True if the handshake comes from a new process of the peer, for example because the peer has restarted.
   * Any connections to the previous process must then be closed.
   */
  readonly replacesProcess: boolean;
  /** Peer URLs from the peer's handshake that this member may dial. */
  readonly announcedUrls: readonly string[];
}

export type Verdict = Acceptance | Rejection;

export interface AdmissionOptions {
  readonly identity: PeerIdentity;
  /**
   * A random id of this process. It lets peers tell this process from an earlier or duplicate process of the
   * same member.
   */
  readonly process: string;
  readonly serverVersion: string;
  readonly versionKnown: number;
  readonly config: Config;
  readonly hasPeerTls: boolean;
  /**
   * True if this member's id is the one that its --initial-* flags would generate for a new cluster. If such
   * a member loses its disk and restarts, it gets the same id again, so its id alone does not reveal the
   * loss.
   */
  readonly isIdFromFlags: boolean;
  readonly clock: Pick<Clock, "nowMs">;
  readonly limits: PeerLimits;
  readonly status: () => PeerStatus;
  /** Returns the time since data last arrived from the peer, or undefined if no connection to it is open. */
  readonly silenceMs: (peer: bigint) => number | undefined;
}

/** The process at the other end of a peer's connections. */
interface Sender {
  /**
   * The random id that the process chose at startup. Every handshake discloses it, so it only tells apart
   * processes that have authenticated in the same way.
   */
  readonly process: string;
  /** True if the sender has proved to be the member that it claims to be, or if every sender is trusted. */
  readonly isVerified: boolean;
  /** The digest of the certificate with which the sender connected, or "" if it has presented none. */
  readonly certificate: string;
}

/**
 * The input to the rules that decide whether a peer may connect: the peer's handshake and this member's own
 * state.
 */
interface Context {
  readonly options: AdmissionOptions;
  readonly status: PeerStatus;
  readonly peer: Handshake;
  readonly credential: Credential;
  readonly sender: Sender;
  /**
   * True if this member knows the sender of the handshake as a member: from the Raft log, the bootstrap
   * flags, or the member list that it fetched when it joined.
   */
  readonly isKnown: boolean;
  /**
   * True if the strict checks apply to the connecting peer: it must be a known member and, if certificates
   * are checked, present that member's certificate. They apply while this member is in contact with a leader,
   * unless the same sender is already connected.
   */
  readonly isSettled: boolean;
  readonly provisionalPeers: number;
  /**
   * True if another sender is connected with the same member id and has sent data recently. An unverified
   * sender does not count against a verified one.
   */
  readonly isDuplicate: boolean;
}

interface Rule {
  readonly name: string;
  readonly status: number;
  readonly rejects: (context: Context) => boolean;
  readonly message: (context: Context) => string;
}

/**
 * The rules by which a member rejects a peer's handshake, in order of evaluation. The table in ../DESIGN.md
 * lists the same rules and explains them.
 */
export const admissionRules = [
  {
    name: "malformed",
    status: 400,
    rejects: ({ peer }) => peer.clusterId === 0n || peer.from === 0n || peer.to === 0n,
    message: () => "the handshake must contain the cluster ID, the sender ID and the receiver ID",
  },
  {
    name: "cluster-id",
    status: 412,
    rejects: ({ peer, options }) => peer.clusterId !== options.identity.clusterId,
    message: ({ peer, options }) =>
      `cluster ID mismatch: this member belongs to cluster ${hexId(options.identity.clusterId)}, not ` +
      `${hexId(peer.clusterId)}; check the data directory and the --initial-cluster flags of both members`,
  },
  {
    name: "receiver",
    status: 412,
    rejects: ({ peer, options }) => peer.to !== options.identity.memberId || peer.from === peer.to,
    message: ({ peer, options }) =>
      `to field mismatch: this is member ${hexId(options.identity.memberId)}, and the handshake is from ` +
      `${hexId(peer.from)} to ${hexId(peer.to)}`,
  },
  {
    name: "server-version",
    status: 412,
    rejects: ({ peer, options }) => majorOf(peer.serverVersion) !== majorOf(options.serverVersion),
    message: ({ peer, options }) =>
      `incompatible version: this member runs ${options.serverVersion}, not ${JSON.stringify(peer.serverVersion.slice(0, 20))}`,
  },
  {
    name: "release",
    status: 412,
    // Two releases report the baseline but lack some of its commands. The next rule rejects those before them.
    rejects: ({ peer }) => peer.lacksTimelineHeader === true && peer.versionKnown === clusterVersionBaseline,
    message: ({ peer }) =>
      `incompatible version: member ${hexId(peer.from)} runs a release that cannot run together with this one; stop all members, and then start each with this release`,
  },
  {
    name: "cluster-version",
    status: 412,
    rejects: ({ peer, status }) => peer.versionKnown < status.clusterVersion,
    message: ({ peer, status }) =>
      `incompatible version: the cluster is at ${clusterVersionText(status.clusterVersion)}, which member ` +
      `${hexId(peer.from)} does not support at level ${status.clusterVersion}; upgrade that member`,
  },
  {
    name: "removed",
    status: 410,
    rejects: ({ peer, status }) => status.isRemoved(peer.from),
    message: ({ peer }) => `the member ${hexId(peer.from)} has been permanently removed from the cluster`,
  },
  {
    name: "certificate",
    status: 403,
    rejects: ({ credential, isKnown, isSettled }) =>
      credential === "client" || (credential === "host" && isKnown && isSettled),
    message: ({ peer }) =>
      `the certificate is not valid for the name or the peer URLs of member ${hexId(peer.from)}`,
  },
  {
    name: "superseded",
    status: 412,
    rejects: isSuperseded,
    message: ({ peer }) =>
      `member ${hexId(peer.from)} was added to the cluster, but this member's log has no record of it; this member's data directory may have been wiped or rolled back`,
  },
  {
    name: "data-lost",
    status: 412,
    rejects: ({ peer, status: { identityInfo } }) =>
      peer.hasReceiverStarted && identityInfo.fingerprintOnDisk === undefined && !identityInfo.isRestored,
    message: ({ peer }) =>
      `member ${hexId(peer.from)} reports that this member was part of the cluster before, but this member has no data; remove it from the cluster and add it again as a new member`,
  },
  {
    name: "fingerprint",
    status: 412,
    rejects: ({ peer, status: { identityInfo } }) => {
      // If this member has served before, the first command is on its disk, so its fingerprint is known even
      // before that command is replayed.
      const own = peer.hasReceiverStarted ? identityInfo.fingerprintOnDisk : identityInfo.clusterFingerprint;
      return own === undefined || (own !== "" && peer.fingerprint !== "" && own !== peer.fingerprint);
    },
    message: ({ peer }) =>
      `member ${hexId(peer.from)} has the data of another cluster that uses the same cluster and member ids: either it or this member was bootstrapped or restored again on its own. Stop the member that has the wrong data, move its data directory aside and restart it`,
  },
  {
    name: "unknown-member",
    status: 404,
    // A forced recovery cannot remove a member whose addition the survivor has missed. That member may lead the old timeline.
    rejects: ({ peer, isKnown, isSettled, provisionalPeers, options, status }) =>
      !isKnown &&
      (isSettled ||
        provisionalPeers >= options.limits.provisionalPeersMax ||
        status.identityInfo.isAncestor(peer.timelineId)),
    message: ({ peer }) => `the sender ${hexId(peer.from)} is not a known member`,
  },
  {
    name: "duplicate-self",
    status: 412,
    rejects: ({ peer, options }) => peer.connectedProcess !== "" && peer.connectedProcess !== options.process,
    message: ({ peer }) =>
      `member ${hexId(peer.from)} is already connected to another process that uses this member's ID`,
  },
  {
    name: "duplicate-peer",
    status: 412,
    rejects: ({ isDuplicate }) => isDuplicate,
    message: ({ peer }) => `another process is already connected as member ${hexId(peer.from)}`,
  },
] as const satisfies readonly Rule[];

export type RuleName = (typeof admissionRules)[number]["name"];

/**
 * Decides which peers may connect to this member, and whether a handshake proves that this member must stop.
 *
 * Both ends of a connection send a {@link Handshake} and evaluate the other's with {@link admissionRules}.
 * The class does no I/O and sets no timers, so the socket transport and the simulator run the same code.
 */
export class Admission {
  readonly #options: AdmissionOptions;
  readonly #known = new Set<bigint>();
  /** For each peer, the sender of its last accepted handshake. */
  readonly #senders = new Map<bigint, Sender>();
  /**
   * For each peer, the time at which it was last found to belong to a different cluster with the same cluster
   * id and member ids. Only responses from the peer's registered peer URLs count as evidence.
   */
  readonly #foreignAtMs = new Map<bigint, number>();
  /**
   * For each peer, the times of its first and latest consecutive reports that another process is using this
   * member's id.
   */
  readonly #duplicateReports = new Map<bigint, { readonly firstMs: number; readonly lastMs: number }>();

  constructor(options: AdmissionOptions) {
    this.#options = options;
  }

  isKnown(peer: bigint): boolean {
    return this.#known.has(peer);
  }

  /**
   * Records the current member ids. Returns the ids of members that were explicitly removed, so that their
   * connections can be closed.
   *
   * Being absent from the list does not count as removal: while this member catches up on the log, its list
   * may not include the current leader yet.
   */
  setPeers(ids: readonly bigint[]): bigint[] {
    const status = this.#options.status();
    for (const id of ids) this.#known.add(id);
    const all = [...new Set([...this.#known, ...this.#senders.keys()])];
    const dropped = all.filter((id) => status.isRemoved(id));
    for (const id of dropped) {
      for (const each of [this.#known, this.#senders, this.#foreignAtMs, this.#duplicateReports])
        each.delete(id);
    }
    return dropped;
  }

  /**
   * Builds the handshake with which this member identifies itself to a peer, in a connection request or in
   * the response to one. Pass `rejection` if the response rejects the peer.
   */
  handshakeFor(peer: bigint, rejection?: Rejection): Handshake {
    const { identity, process, serverVersion, versionKnown, config } = this.#options;
    const { identityInfo, hasLeaderContact } = this.#options.status();
    const reportsProcess = rejection === undefined || rejection.rule === "duplicate-peer";
    // A report of a duplicate makes the receiver exit, so an unverified sender is never reported.
    const live = reportsProcess ? this.#liveSender(peer) : undefined;
    return {
      clusterId: identity.clusterId,
      from: identity.memberId,
      to: peer,
      serverVersion,
      versionKnown,
      // While this member moves to a new address, these differ from its URLs in the member list.
      peerUrls: config.peers.self.peerUrls,
      process,
      hasLeaderContact,
      fingerprint: identityInfo.clusterFingerprint,
      timelineId: identityInfo.timelineId,
      lastIndex: identityInfo.lastIndex,
      hasReceiverStarted: rejection === undefined && identityInfo.hasStarted(peer),
      connectedProcess: live?.isVerified ? live.process : "",
    };
  }

  /**
   * Evaluates the handshake of a peer's incoming request, and returns whether the peer may connect.
   *
   * @param certificate - The digest of the peer's TLS certificate, if it has presented one.
   */
  checkRequest(peer: Handshake, credential: Credential, certificate = ""): Verdict {
    const context = this.#contextOf(peer, credential, certificate);
    return this.#rejection(context, "request") ?? this.#accept(context);
  }

  /**
   * Decides whether to accept the handshake in a peer's response to a connection attempt. Returns undefined
   * if the peer refused the connection and this member only needs to retry.
   *
   * @param dialled - The id of the member that this member tried to connect to.
   * @param isMemberUrl - Whether the URL used is a registered peer URL of that member. Any other URL may
   *   belong to a different server by now.
   */
  checkResponse(dialled: bigint, peer: Handshake, status: number, isMemberUrl: boolean): Verdict | undefined {
    // If a different member responds, clear the sender id so that the handshake is rejected as malformed.
    const context = this.#contextOf(peer.from === dialled ? peer : { ...peer, from: 0n }, "member", "");
    const rejection = this.#rejection(context, isMemberUrl ? "memberUrl" : "otherUrl");
    if (rejection !== undefined) return rejection;
    if (status === 101) return this.#accept(context);
    if (status !== 410) return undefined;
    const message = `member ${hexId(dialled)} reports that this member was removed`;
    return { isAdmitted: false, rule: "removed", status, message, stop: { kind: "removed" } };
  }

  #contextOf(peer: Handshake, credential: Credential, certificate: string): Context {
    const options = this.#options;
    const status = options.status();
    const isConnected = (id: bigint): boolean => options.silenceMs(id) !== undefined;
    for (const id of this.#senders.keys()) if (!isConnected(id)) this.#senders.delete(id);
    const provisional = [...this.#senders.keys()].filter((id) => id !== peer.from && !this.#known.has(id));
    const sender = { process: peer.process, isVerified: credential === "member", certificate };
    const isConnectedSender = isSameSender(this.#senders.get(peer.from), sender);
    const live = this.#liveSender(peer.from);
    return {
      options,
      status,
      peer,
      credential,
      sender,
      isKnown: this.#known.has(peer.from),
      isSettled: status.hasLeaderContact && !isConnectedSender,
      provisionalPeers: provisional.length,
      isDuplicate: live !== undefined && !isConnectedSender && (live.isVerified || !sender.isVerified),
    };
  }

  #liveSender(peer: bigint): Sender | undefined {
    const silenceMs = this.#options.silenceMs(peer) ?? Number.POSITIVE_INFINITY;
    return silenceMs < this.#options.limits.processSilenceMs ? this.#senders.get(peer) : undefined;
  }

  #accept({ peer, isKnown, credential, sender }: Context): Acceptance {
    const previous = this.#senders.get(peer.from);
    this.#senders.set(peer.from, sender);
    const urls = isKnown && credential === "member" ? peer.peerUrls : [];
    return {
      isAdmitted: true,
      peer: peer.from,
      replacesProcess: previous !== undefined && !isSameSender(previous, sender),
      announcedUrls: urls.filter((url) => !this.#options.hasPeerTls || /^(https|unixs):/.test(url)),
    };
  }

  #rejection(context: Context, source: Source): Rejection | undefined {
    const rule = admissionRules.find(({ rejects }) => rejects(context));
    if (rule === undefined) return undefined;
    const stop = this.#stopReason(rule.name, context, source);
    return { isAdmitted: false, rule: rule.name, status: rule.status, message: rule.message(context), stop };
  }

  #stopReason(rule: RuleName, context: Context, source: Source): StopReason | undefined {
    if (rule === "superseded") return supersededStopReason(context);
    if (rule === "data-lost") return source === "otherUrl" ? undefined : dataLostStopReason(context);
    if (!context.isKnown || context.credential !== "member") return undefined;
    if (rule === "duplicate-self") return this.#recordDuplicate(context.peer.from);
    if (rule === "fingerprint" && source === "memberUrl") return this.#recordForeign(context);
    return undefined;
  }

  /**
   * Records a peer's report that another process is using this member's id. If such reports persist, returns
   * a reason to shut this member down. One report is not enough: just after a restart, the peer may still see
   * a connection to the old process.
   */
  #recordDuplicate(peer: bigint): StopReason | undefined {
    const { clock, limits } = this.#options;
    const lastMs = clock.nowMs();
    const previous = this.#duplicateReports.get(peer);
    const continues = previous !== undefined && lastMs - previous.lastMs <= limits.duplicateReportGapMsMax;
    const firstMs = continues ? previous.firstMs : lastMs;
    this.#duplicateReports.set(peer, { firstMs, lastMs });
    return lastMs - firstMs >= limits.duplicateReportMsMin ? { kind: "duplicateProcess", peer } : undefined;
  }

  /**
   * Records that a peer belongs to a different cluster with the same cluster id and member ids. If a majority
   * of the voters, and at least two, are such peers, returns a reason to shut this member down. One is not
   * enough: it may just have lost its disk, and this member may hold the only copy of the data.
   */
  #recordForeign({ peer, status }: Context): StopReason | undefined {
    // Until the log is replayed, the membership may contain outdated URLs that now belong to other servers.
    if (!status.identityInfo.isReplayed) return undefined;
    const { clock, limits, silenceMs } = this.#options;
    const nowMs = clock.nowMs();
    this.#foreignAtMs.set(peer.from, nowMs);
    const isForeign = (id: bigint): boolean =>
      nowMs - (this.#foreignAtMs.get(id) ?? Number.NEGATIVE_INFINITY) < limits.foreignReportMsMax &&
      silenceMs(id) === undefined;
    const voters = status.members().filter(({ isLearner }) => !isLearner);
    const members = voters.filter(({ id }) => isForeign(id));
    const isMajority = members.length > 1 && 2 * members.length > voters.length;
    return isMajority ? { kind: "otherCluster", members } : undefined;
  }
}

/**
 * Where a peer's handshake came from.
 *
 * - `request`: the peer connected to this member.
 * - `memberUrl`: this member connected to one of the peer's URLs in the member list.
 * - `otherUrl`: this member connected to some other URL, which may no longer belong to the peer.
 */
type Source = "request" | "memberUrl" | "otherUrl";

/**
 * Returns true if a handshake comes from the process that is already connected. The process id is no proof of
 * that, so both must also be verified, or have presented the same certificate.
 */
function isSameSender(connected: Sender | undefined, sender: Sender): boolean {
  if (connected?.process !== sender.process) return false;
  if (connected.isVerified && sender.isVerified) return true;
  return sender.certificate !== "" && sender.certificate === connected.certificate;
}

/**
 * Returns true if a peer's handshake suggests that this member's data was lost or rolled back. The main sign
 * is a contradiction: the peer knows this member, but this member's log says that it is the only voter and
 * never added that peer.
 */
function isSuperseded({ peer, isKnown, options, status: { identityInfo } }: Context): boolean {
  if (isKnown || !peer.hasReceiverStarted || peer.fingerprint === "") return false;
  if (!identityInfo.isOnlyVoterWithout(peer.from)) return false;
  // --force-new-cluster removes members, so afterwards the sender may be a leftover member that this log
  // never recorded.
  if (peer.fingerprint === identityInfo.fingerprintOnDisk)
    return peer.hasLeaderContact || !identityInfo.hasRemovedMembers;
  // With a different fingerprint, the sender may be left over from an earlier cluster. If it has no leader,
  // the longer log wins.
  return options.isIdFromFlags && (peer.hasLeaderContact || peer.lastIndex > identityInfo.lastIndex);
}

/**
 * Decides how this member reacts when an unknown peer claims that this member's data is outdated. The claim
 * cannot be verified, so this member normally just stops serving for a while.
 *
 * It exits instead only if it has never stored a key, and so has nothing to lose, and does not check the
 * names in peer certificates.
 */
function supersededStopReason({ credential, options, status }: Context): StopReason {
  if (credential === "member" && status.identityInfo.isEmpty) return { kind: "superseded" };
  return { kind: "suspended", durationMs: options.limits.suspensionMs };
}

/**
 * Decides whether this member must shut down because it has lost its data. It is called when the member's
 * data directory is empty, but a peer reports that the member has run before.
 *
 * The report is believed only if the peer is a known member or is in contact with a leader. If certificates
 * are checked, the peer must also pass that check.
 */
function dataLostStopReason({ credential, isKnown, peer }: Context): StopReason | undefined {
  return credential === "member" && (isKnown || peer.hasLeaderContact) ? { kind: "dataLost" } : undefined;
}

/** Returns the major version of "X.Y.Z", or undefined if the text is not a version. */
function majorOf(version: string): string | undefined {
  return /^(\d{1,4})\.\d{1,4}\.\d{1,9}(?:-[\w.]{1,32})?$/.exec(version)?.[1];
}
