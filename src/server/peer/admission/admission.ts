import type { Clock } from "../../../lib/clock.ts";
import type { StopReason } from "../../node/index.ts";
import { clusterVersionText } from "../../state/index.ts";
import { type Handshake, hexId } from "../http/headers.ts";
import type { PeerLimits } from "../limits.ts";
import type { PeerIdentity, PeerStatus } from "../types.ts";

/**
 * What the transport has verified about the other end of a connection.
 *
 * - `member`: its certificate names the member that it claims to be, or certificates are not required.
 * - `host`: its certificate could belong to a member, but does not name this one.
 * - `client`: its certificate cannot belong to a member.
 */
export type Credential = "member" | "host" | "client";

export interface Rejection {
  readonly isAdmitted: false;
  readonly rule: RuleName;
  readonly status: number;
  readonly message: string;
  /** Set if the handshake shows that this member must stop. */
  readonly stop: StopReason | undefined;
}

export interface Acceptance {
  readonly isAdmitted: true;
  readonly peer: bigint;
  /** The open connections to the peer belong to an earlier process and must be closed. */
  readonly replacesProcess: boolean;
  /** URLs at which the peer says that it listens, and which may be dialled. */
  readonly announcedUrls: readonly string[];
}

export type Verdict = Acceptance | Rejection;

export interface AdmissionOptions {
  readonly identity: PeerIdentity;
  /** Random name of this process. */
  readonly process: string;
  readonly serverVersion: string;
  readonly versionKnown: number;
  /** The value of --initial-advertise-peer-urls. */
  readonly ownUrls: readonly string[];
  readonly hasPeerTls: boolean;
  /** See {@link PeerNetworkOptions.isBegunByFlags}. */
  readonly isBegunByFlags: boolean;
  readonly clock: Pick<Clock, "nowMs">;
  readonly limits: PeerLimits;
  readonly status: () => PeerStatus;
  /** Returns the time since data last arrived from the peer, or undefined if no connection to it is open. */
  readonly silenceMs: (peer: bigint) => number | undefined;
}

/** The input of a rule. */
interface Context {
  readonly options: AdmissionOptions;
  readonly status: PeerStatus;
  readonly peer: Handshake;
  readonly credential: Credential;
  /** The sender is a member according to the log, the flags of a first start, or the cluster that this member joined. */
  readonly isKnown: boolean;
  /** This member has no use for an unverified peer: it follows a leader, and is not connected to the sender yet. */
  readonly isSettled: boolean;
  readonly provisionalPeers: number;
  /** The process that this member has a live connection to under the sender's id. */
  readonly liveProcess: string | undefined;
}

interface Rule {
  readonly name: string;
  readonly status: number;
  readonly rejects: (context: Context) => boolean;
  readonly message: (context: Context) => string;
}

/** The rules in the order of evaluation. The table in DESIGN.md has the same rows and gives the reasons. */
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
    name: "cluster-version",
    status: 412,
    rejects: ({ peer, status }) => peer.versionKnown < status.clusterVersion,
    message: ({ peer, status }) =>
      `incompatible version: the cluster is at ${clusterVersionText(status.clusterVersion)}, which member ` +
      `${hexId(peer.from)} does not support; upgrade that member`,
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
      `member ${hexId(peer.from)} belongs to a cluster that has grown beyond the data directory of this member`,
  },
  {
    name: "data-lost",
    status: 412,
    rejects: ({ peer, status: { past } }) =>
      peer.hasReceiverStarted && past.fingerprintOnDisk === undefined && !past.isRestored,
    message: ({ peer }) =>
      `member ${hexId(peer.from)} reports that this member has served, but its data is gone`,
  },
  {
    name: "fingerprint",
    status: 412,
    rejects: ({ peer, status: { past } }) => {
      // A member that has served has the first command on its disk, so the fingerprint is certain before it is committed.
      const own = peer.hasReceiverStarted ? past.fingerprintOnDisk : past.clusterFingerprint;
      return own === undefined || (own !== "" && peer.fingerprint !== "" && own !== peer.fingerprint);
    },
    message: ({ peer }) =>
      `member ${hexId(peer.from)} has the data of another cluster with the same ids: one of the two was bootstrapped or ` +
      "restored again without the other. Stop the member that is wrong, move its data directory aside and start it again",
  },
  {
    name: "unknown-member",
    status: 404,
    rejects: ({ isKnown, isSettled, provisionalPeers, options }) =>
      !isKnown && (isSettled || provisionalPeers >= options.limits.provisionalPeersMax),
    message: ({ peer }) => `the sender ${hexId(peer.from)} is not a known member`,
  },
  {
    name: "duplicate-self",
    status: 412,
    rejects: ({ peer, options }) => peer.connectedProcess !== "" && peer.connectedProcess !== options.process,
    message: ({ peer }) => `member ${hexId(peer.from)} is connected to another process with this member's ID`,
  },
  {
    name: "duplicate-peer",
    status: 412,
    rejects: ({ peer, liveProcess }) => liveProcess !== undefined && liveProcess !== peer.process,
    message: ({ peer }) => `another process is already connected as member ${hexId(peer.from)}`,
  },
] as const satisfies readonly Rule[];

export type RuleName = (typeof admissionRules)[number]["name"];

/**
 * Decides which peers this member talks to, and when a handshake proves that this member must stop.
 *
 * Both ends of a connection send a {@link Handshake} and evaluate the other's with {@link admissionRules}. The class does
 * no I/O and sets no timers, so the socket transport and the simulator run the same code.
 */
export class Admission {
  readonly #options: AdmissionOptions;
  readonly #known = new Set<bigint>();
  /** The process that was last admitted for each peer. */
  readonly #processes = new Map<bigint, string>();
  /** When each peer last responded, at one of its member URLs, with a different fingerprint. */
  readonly #foreignAtMs = new Map<bigint, number>();
  /** The first and the latest of each peer's consecutive reports of a duplicate of this process. */
  readonly #duplicateReports = new Map<bigint, { readonly firstMs: number; readonly lastMs: number }>();

  constructor(options: AdmissionOptions) {
    this.#options = options;
  }

  isKnown(peer: bigint): boolean {
    return this.#known.has(peer);
  }

  /**
   * Records the current membership, and returns the peers whose connections must be closed.
   *
   * A peer is dropped only if it was removed. A member that replays the log passes through memberships that do not contain
   * its leader yet, and only that leader can send it the rest of the log.
   */
  setPeers(ids: readonly bigint[]): bigint[] {
    const status = this.#options.status();
    for (const id of ids) this.#known.add(id);
    const all = [...new Set([...this.#known, ...this.#processes.keys()])];
    const dropped = all.filter((id) => status.isRemoved(id));
    for (const id of dropped) {
      for (const each of [this.#known, this.#processes, this.#foreignAtMs, this.#duplicateReports])
        each.delete(id);
    }
    return dropped;
  }

  /** Returns this member's handshake for a request to `peer`, or for a response with the given rejection. */
  handshakeFor(peer: bigint, rejection?: Rejection): Handshake {
    const { identity, process, serverVersion, versionKnown, ownUrls } = this.#options;
    const { past, hasLeaderContact } = this.#options.status();
    const reportsProcess = rejection === undefined || rejection.rule === "duplicate-peer";
    return {
      ...{ clusterId: identity.clusterId, from: identity.memberId, to: peer },
      ...{ serverVersion, versionKnown, peerUrls: ownUrls, process, hasLeaderContact },
      ...{ fingerprint: past.clusterFingerprint, lastIndex: past.lastIndex },
      hasReceiverStarted: rejection === undefined && past.hasStarted(peer),
      connectedProcess: (reportsProcess ? this.#liveProcess(peer) : undefined) ?? "",
    };
  }

  /** Evaluates the handshake of an incoming request. */
  checkRequest(peer: Handshake, credential: Credential): Verdict {
    const context = this.#contextOf(peer, credential);
    return this.#rejection(context, "request") ?? this.#accept(context);
  }

  /**
   * Evaluates the response to a connection attempt to the member `dialled`. Returns undefined if the response is a
   * rejection that has no consequence for this member.
   *
   * @param isMemberUrl whether the URL is in the membership. Any other address may belong to a different server by now.
   */
  checkResponse(dialled: bigint, peer: Handshake, status: number, isMemberUrl: boolean): Verdict | undefined {
    // A response from a different member is treated like one from a server that is not a member.
    const context = this.#contextOf(peer.from === dialled ? peer : { ...peer, from: 0n }, "member");
    const rejection = this.#rejection(context, isMemberUrl ? "memberUrl" : "otherUrl");
    if (rejection !== undefined) return rejection;
    if (status === 101) return this.#accept(context);
    if (status !== 410) return undefined;
    const message = `member ${hexId(dialled)} reports that this member was removed`;
    return { isAdmitted: false, rule: "removed", status, message, stop: { kind: "removed" } };
  }

  #contextOf(peer: Handshake, credential: Credential): Context {
    const options = this.#options;
    const status = options.status();
    const isConnected = (id: bigint): boolean => options.silenceMs(id) !== undefined;
    for (const id of this.#processes.keys()) if (!isConnected(id)) this.#processes.delete(id);
    const provisional = [...this.#processes.keys()].filter((id) => id !== peer.from && !this.#known.has(id));
    return {
      ...{ options, status, peer, credential },
      isKnown: this.#known.has(peer.from),
      isSettled: status.hasLeaderContact && this.#processes.get(peer.from) !== peer.process,
      provisionalPeers: provisional.length,
      liveProcess: this.#liveProcess(peer.from),
    };
  }

  #liveProcess(peer: bigint): string | undefined {
    const silenceMs = this.#options.silenceMs(peer) ?? Number.POSITIVE_INFINITY;
    return silenceMs < this.#options.limits.processSilenceMs ? this.#processes.get(peer) : undefined;
  }

  #accept({ peer, isKnown, credential }: Context): Acceptance {
    const previous = this.#processes.get(peer.from);
    this.#processes.set(peer.from, peer.process);
    const urls = isKnown && credential === "member" ? peer.peerUrls : [];
    return {
      ...{ isAdmitted: true, peer: peer.from },
      replacesProcess: previous !== undefined && previous !== peer.process,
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

  /** Stops this member once a peer has reported a duplicate for longer than a dead predecessor's connection can last. */
  #recordDuplicate(peer: bigint): StopReason | undefined {
    const { clock, limits } = this.#options;
    const lastMs = clock.nowMs();
    const before = this.#duplicateReports.get(peer);
    const continues = before !== undefined && lastMs - before.lastMs <= limits.duplicateReportGapMsMax;
    const firstMs = continues ? before.firstMs : lastMs;
    this.#duplicateReports.set(peer, { firstMs, lastMs });
    return lastMs - firstMs >= limits.duplicateReportMsMin ? { kind: "duplicateProcess", peer } : undefined;
  }

  /**
   * Stops this member once a majority of the voters has a different fingerprint. A single voter is never enough: it may
   * have lost its disk while this member, a learner, has the only copy of the data.
   */
  #recordForeign({ peer, status }: Context): StopReason | undefined {
    // Until the log is replayed, the membership may hold URLs that members have left.
    if (!status.past.isReplayed) return undefined;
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

/** How a handshake arrived: in a request, or in a response from a URL that is or is not in the membership. */
type Source = "request" | "memberUrl" | "otherUrl";

/**
 * Returns whether this member is the only voter of a cluster that has in fact grown. No member can be added without the only
 * voter, so this member has lost or rolled back its data if an added member exists that its log does not mention.
 */
function isSuperseded({ peer, isKnown, options, status: { past } }: Context): boolean {
  if (isKnown || !peer.hasReceiverStarted || peer.fingerprint === "") return false;
  if (!past.isOnlyVoterWithout(peer.from)) return false;
  // After --force-new-cluster, which removes members, the sender may be a leftover that this member had not heard of.
  if (peer.fingerprint === past.fingerprintOnDisk) return peer.hasLeaderContact || !past.hasRemovedMembers;
  // The sender may also be left over from an earlier cluster. It then has no leader, and the member with the shorter log stops.
  return options.isBegunByFlags && (peer.hasLeaderContact || peer.lastIndex > past.lastIndex);
}

/**
 * Returns how a member stops when it is reported to be superseded. The sender is not in its log, so the report cannot be
 * verified and only suspends it. The exception is an empty member that trusts every sender, which is the only way for an
 * unknown sender to have the credential of a member.
 */
function supersededStopReason({ credential, options, status }: Context): StopReason {
  if (credential === "member" && status.past.isEmpty) return { kind: "superseded" };
  return { kind: "suspended", durationMs: options.limits.suspensionMs };
}

/**
 * Returns whether a member without data stops when it is told that it has served. All members in its flags may have been replaced
 * since, so an unknown sender counts too if it has a leader and the listener trusts every sender.
 */
function dataLostStopReason({ credential, isKnown, peer }: Context): StopReason | undefined {
  return credential === "member" && (isKnown || peer.hasLeaderContact) ? { kind: "dataLost" } : undefined;
}

/** Returns the major version of "X.Y.Z", or undefined if the text is not a version. */
function majorOf(version: string): string | undefined {
  return /^(\d{1,4})\.\d{1,4}\.\d{1,9}(?:-[\w.]{1,32})?$/.exec(version)?.[1];
}
