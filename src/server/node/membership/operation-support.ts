/** Decides whether log entries may name the operation of a write while the cluster version does not guarantee that yet. */

import { readsOperations } from "../../../migrations/status-report.ts";
import { clusterVersionOperations, hasStarted } from "../../state/index.ts";
import type { MemberNode } from "../node.ts";

/** Interval between questions to a peer that has not confirmed, and the time that a start waits for the responses. */
const ASK_MS = 2_000;
const POLL_MS = 10;

/** A rolling upgrade from a release that has operations must not interrupt them, because scripts rely on them to undo a deploy. */
export class OperationSupport {
  readonly #node: MemberNode;
  /** What each peer last reported. It stays while the peer is down for its upgrade. */
  readonly #readsOperations = new Map<bigint, boolean>();
  /** True once a peer of 0.1.0 has responded. That release writes operations, so no member that is down can be older. */
  #hasWriter = false;
  readonly #askedAtMs = new Map<bigint, number>();

  constructor(node: MemberNode) {
    this.#node = node;
  }

  /** True if every member reads operations. */
  get isComplete(): boolean {
    return this.#doubtfulPeers().length === 0;
  }

  /** True if a member is known not to read operations. While neither this nor `isComplete` holds, a member's release is unknown. */
  get isLacking(): boolean {
    return this.#doubtfulPeers().some((peer) => this.#readsOperations.has(peer));
  }

  /** Asks the connected peers that are not known to read operations. Call this periodically. */
  ask(): void {
    const { clock, network, peerRpc } = this.#node;
    for (const peer of this.#doubtfulPeers()) {
      const isDue = clock.nowMs() - (this.#askedAtMs.get(peer) ?? -ASK_MS) >= ASK_MS;
      if (!isDue || network.versionKnown(peer) === undefined) continue;
      this.#askedAtMs.set(peer, clock.nowMs());
      peerRpc
        .statusReportOf(peer, ASK_MS)
        .then((report) => {
          const isReader = readsOperations(report);
          this.#readsOperations.set(peer, isReader);
          this.#hasWriter ||= isReader;
        })
        // The peer stays doubtful, and is asked again.
        .catch(() => undefined);
    }
  }

  /** Resolves once every peer has responded, or after a short time. Call this before serving clients. */
  async waitForPeers(): Promise<void> {
    const { clock } = this.#node;
    const endMs = clock.nowMs() + ASK_MS;
    while (this.#doubtfulPeers().some((peer) => !this.#readsOperations.has(peer)) && clock.nowMs() < endMs) {
      this.ask();
      await new Promise<void>((resolve) => clock.after(POLL_MS, resolve));
    }
  }

  /** A member that has never started does not count, as for the cluster version. */
  #doubtfulPeers(): bigint[] {
    const { memberId, network, state } = this.#node;
    if (state.clusterVersion >= clusterVersionOperations) return [];
    return state.membership.list().flatMap((member) => {
      const { id } = member;
      const version = network.versionKnown(id);
      if (version !== undefined && version >= clusterVersionOperations) this.#readsOperations.set(id, true);
      const isPresumed = version === undefined && (this.#hasWriter || !hasStarted(member));
      return id === memberId || (this.#readsOperations.get(id) ?? isPresumed) ? [] : id;
    });
  }
}
