/**
 * Polls all members of a cluster for their status, and combines the responses into one report on the cluster.
 */

import type { ConnectOptions, Endpoint, Member, MetaStoreClient, TlsOptions } from "../client/index.ts";
import { hexId } from "../lib/text/format.ts";
import { failureText, lateText } from "./failure-text.ts";
import { findConflict, type Identity, isSameIdentity } from "./identity.ts";
import { MemberPoller, type PollResult, type PollTimeouts } from "./member-poller.ts";
import { MetricsRequester } from "./metrics-request.ts";
import type { ClusterSample, MemberSample } from "./model/cluster-sample.ts";
import { plainText } from "./model/format.ts";
import { withTimeout } from "./timeout.ts";

export interface ObserverOptions extends PollTimeouts {
  /** The client library module. It is passed in so that commands that do not need it avoid its load time. */
  readonly library: Pick<typeof import("../client/index.ts"), "connect" | "parseEndpoints">;
  /** Client options, with the endpoints, TLS settings and credentials that the user specified. */
  readonly connect: ConnectOptions & { readonly tls?: TlsOptions };
}

type PollResults = ReadonlyMap<MemberPoller, PollResult>;

/**
 * Polls the status of all members of a cluster, each over its own connection. It prefers the endpoints that
 * the user specified, because advertised addresses may be unreachable from this host. The other members are
 * reached at their advertised client URLs.
 */
export class ClusterObserver {
  readonly #options: ObserverOptions;
  readonly #requester: MetricsRequester;
  readonly #configured: readonly MemberPoller[];
  /**
   * The objects that poll the status of discovered members, by member id. A discovered member is in the
   * cluster's member list, but not among the endpoints that the user specified.
   */
  readonly #discovered = new Map<string, MemberPoller>();
  #members: readonly Member[] = [];
  #listing: Promise<{ readonly failure: string | undefined }> | undefined;
  /** The cluster and the timeline to which `#members` belongs. */
  #listed: Identity | undefined;
  /** The last identity that a member of that cluster has reported. */
  #identity: Identity | undefined;
  #leaderId: string | undefined;

  /**
   * Creates a poller for each endpoint, without connecting.
   *
   * @throws UsageError if an endpoint is not a valid address.
   */
  constructor(options: ObserverOptions) {
    this.#options = options;
    this.#requester = new MetricsRequester(options.connect.tls);
    this.#configured = addressesOf(options.connect).map((address) => this.#createPoller([address]));
  }

  /** Polls every member once. A member's failure is reported in the result and is not thrown. */
  async sample(): Promise<ClusterSample> {
    const known = [...this.#configured, ...this.#discovered.values()];
    const [results, listFailure] = await Promise.all([this.#pollAll(known), this.#list(known)]);
    const fresh = await this.#pollAll(this.#discover(results));
    const all: PollResults = new Map([...results, ...fresh]);
    for (const { status, identity } of all.values()) {
      if (!isSameIdentity(identity, this.#listed)) continue;
      this.#identity = identity ?? this.#identity;
      this.#leaderId = status?.leaderId ?? this.#leaderId;
    }
    const members = this.#members.map((member) => this.#memberSample(member, all));
    const given = this.#configured.map((poller) => ({
      ...all.get(poller)!,
      endpoint: poller.endpoints[0]!.name,
    }));
    const unlisted = given.flatMap(({ endpoint, identity, memberId, failure, isLate }) => {
      const isShown = members.some(
        (each) => each.endpoint === endpoint || (!failure && each.id === memberId),
      );
      if (isShown || members.length === 0 || !isSameIdentity(identity, this.#listed)) return [];
      return [{ endpoint, failure: failure ?? `member ${memberId} is not in the member list`, isLate }];
    });
    return {
      atMs: performance.now(),
      wallMs: Date.now(),
      clusterId: this.#identity && hexId(this.#identity.clusterId),
      timeline: this.#identity?.timeline,
      members,
      conflict: findConflict(given),
      unlisted,
      failure: this.#members.length === 0 ? (listFailure ?? "the member list is empty") : undefined,
      isLate: [...all.values()].some(({ isLate }) => isLate),
    };
  }

  /**
   * Asks the leader to transfer leadership to the voter with the given hexadecimal id.
   * @throws MetaStoreError if the transfer fails, or Error if no leader is reachable.
   */
  async moveLeader(memberId: string): Promise<void> {
    const leader = this.#leader();
    if (leader === undefined) throw new Error("no leader is reachable");
    await leader.client.maintenance.moveLeader(BigInt(`0x${memberId}`));
  }

  /**
   * Returns the object that polls the leader for its status, or undefined if the last known leader is not
   * responding.
   */
  #leader(): MemberPoller | undefined {
    return this.#pollers().find(
      (poller) => poller.memberId === this.#leaderId && poller.isResponding && this.#isInCluster(poller),
    );
  }

  #isInCluster({ identity }: MemberPoller): boolean {
    return isSameIdentity(identity, this.#listed);
  }

  /**
   * Returns the client and the address that are used to poll a member, or undefined if the member has no usable
   * address. The caller need not close the client; `close()` on this object does that.
   */
  connectionTo({ endpoint }: MemberSample): { client: MetaStoreClient; address: Endpoint } | undefined {
    const poller = this.#pollers().find(({ endpoints }) => endpoints[0]?.name === endpoint);
    return poller && { client: poller.client, address: poller.endpoints[0]! };
  }

  close(): void {
    for (const poller of this.#pollers()) poller.close();
    this.#requester.close();
  }

  #createPoller(addresses: readonly string[]): MemberPoller {
    return new MemberPoller(this.#options.library, this.#options.connect, addresses, this.#requester);
  }

  #pollers(): MemberPoller[] {
    return [...this.#configured, ...this.#discovered.values()];
  }

  async #pollAll(pollers: readonly MemberPoller[]): Promise<PollResults> {
    return new Map(
      await Promise.all(pollers.map(async (poller) => [poller, await poller.poll(this.#options)] as const)),
    );
  }

  /**
   * Refreshes the member list, and returns the reason if that fails. A slow request is not cancelled; the
   * next poll of the cluster waits for it again.
   */
  async #list(pollers: readonly MemberPoller[]): Promise<string | undefined> {
    this.#listing ??= this.#refreshMembers(pollers).finally(() => {
      this.#listing = undefined;
    });
    const outcome = await withTimeout(this.#listing, this.#options.sampleWaitMs);
    return outcome === undefined ? lateText : outcome.failure;
  }

  /**
   * Fetches the member list from the leader if it is known and responding, otherwise from the first member
   * that responds.
   */
  async #refreshMembers(pollers: readonly MemberPoller[]): Promise<{ readonly failure: string | undefined }> {
    const leader = this.#leader();
    try {
      // An advertised address can lead to another cluster, which must not replace the one that the user specified.
      const asked = pollers.filter(
        (poller) => this.#configured.includes(poller) || this.#isInCluster(poller),
      );
      const options = { serializable: true, timeoutMs: this.#options.timeoutMs };
      const { members, header } = await Promise.any(
        (leader === undefined ? asked : [leader]).map(({ client }) => client.cluster.memberList(options)),
      );
      [this.#members, this.#listed] = [members, header];
      return { failure: undefined };
    } catch (error) {
      const first = error instanceof AggregateError ? error.errors[0] : error;
      if (!(first instanceof Error)) throw error;
      return { failure: failureText(first) };
    }
  }

  /**
   * Brings the set of polled members in line with the cluster's member list. Closes the status pollers of removed
   * members, creates pollers for new members that have a usable client URL, and returns the new pollers.
   */
  #discover(results: PollResults): MemberPoller[] {
    const fresh: MemberPoller[] = [];
    const ids = new Set(this.#members.map(({ id }) => hexId(id)));
    for (const [id, poller] of this.#discovered) {
      if (ids.has(id)) continue;
      poller.close();
      this.#discovered.delete(id);
    }
    for (const member of this.#members) {
      const id = hexId(member.id);
      const isKnown =
        this.#discovered.has(id) ||
        this.#configured.some((poller) => this.#belongsTo(poller, member, results));
      if (isKnown || member.clientUrls.length === 0) continue;
      const addresses = member.clientUrls.filter((url) => this.#namesOf(url).length > 0);
      if (addresses.length === 0) continue;
      const poller = this.#createPoller(addresses);
      this.#discovered.set(id, poller);
      fresh.push(poller);
    }
    return fresh;
  }

  /**
   * Returns whether a polled endpoint is an address of the given cluster member. Compares member ids if the endpoint
   * has ever responded, and addresses otherwise.
   */
  #belongsTo(poller: MemberPoller, member: Member, results: PollResults): boolean {
    const respondingId = results.get(poller)?.memberId ?? poller.memberId;
    if (respondingId !== undefined) return respondingId === hexId(member.id);
    const advertised = new Set(member.clientUrls.flatMap((url) => this.#namesOf(url)));
    return poller.endpoints.some(({ name }) => advertised.has(name));
  }

  /**
   * Extracts the host:port from a member's client URL and returns it in an array. Returns an empty array if
   * the URL is invalid.
   */
  #namesOf(url: string): string[] {
    try {
      return this.#options.library.parseEndpoints(url).map(({ name }) => name);
    } catch {
      return [];
    }
  }

  #memberSample(member: Member, results: PollResults): MemberSample {
    const id = hexId(member.id);
    const own = this.#pollers().filter(
      (poller) => poller === this.#discovered.get(id) || this.#belongsTo(poller, member, results),
    );
    const poller = own.find(({ memberId, isResponding }) => isResponding && memberId === id) ?? own[0];
    const result = poller === undefined ? undefined : results.get(poller);
    const isForeign = !isSameIdentity(result?.identity, this.#listed);
    const isOwn = !isForeign && (result?.memberId === undefined || result.memberId === id);
    const failure =
      result === undefined
        ? member.clientUrls.length === 0
          ? "not started"
          : "no usable address"
        : isOwn
          ? result.failure
          : `another ${isForeign ? "cluster or timeline" : "member"} is at this address`;
    return {
      id,
      name: plainText(member.name),
      isLearner: member.isLearner,
      peerUrls: member.peerUrls.map(plainText),
      clientUrls: member.clientUrls.map(plainText),
      endpoint: plainText(poller?.endpoints[0]?.name ?? "-"),
      status: isOwn ? result?.status : undefined,
      failure: failure,
      isLate: isOwn && result?.isLate === true,
      responseMs: isOwn ? result?.responseMs : undefined,
      metrics: isOwn ? result?.metrics : undefined,
    };
  }
}

function addressesOf({ endpoints }: ConnectOptions): readonly string[] {
  const texts = typeof endpoints === "string" ? endpoints.split(",") : (endpoints ?? ["127.0.0.1:2379"]);
  return texts.map((text) => text.trim()).filter((text) => text !== "");
}
