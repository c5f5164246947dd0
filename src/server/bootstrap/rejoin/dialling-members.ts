/**
 * Finds the members that --initial-cluster does not list, because they were added later. They keep dialling this
 * member's peer URL for as long as their cluster has a member there.
 */

import type { Clock } from "../../../lib/clock.ts";
import type { InitialMember } from "../../config/index.ts";
import { peerLimits } from "../../peer/index.ts";
import { haveSameUrls } from "../cluster-bootstrap.ts";

/** Time within which a running member dials again, with a margin for a busy host. */
const LISTEN_MS = 3 * peerLimits.redialMsMax;
/** Time after its last connection attempt at which a member counts as stopped. */
const EXPIRY_MS = 2 * peerLimits.dialTimeoutMs;

/** The members that have recently tried to connect to a waiting member. Create it when the peer port opens. */
export class DiallingMembers {
  readonly #clock: Clock;
  readonly #openedMs: number;
  #dials: { readonly peerUrls: readonly string[]; readonly atMs: number }[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#openedMs = clock.nowMs();
  }

  record(peerUrls: readonly string[]): void {
    const others = this.#dials.filter((dial) => !haveSameUrls(dial, { peerUrls }));
    const dial = { peerUrls, atMs: this.#clock.nowMs() };
    this.#dials = [dial, ...others].slice(0, peerLimits.provisionalPeersMax);
  }

  /** Waits until every running member has had time to dial, and returns those that are not among `known`. */
  async findOthers(known: readonly InitialMember[]): Promise<InitialMember[]> {
    const clock = this.#clock;
    const leftMs = this.#openedMs + LISTEN_MS - clock.nowMs();
    if (leftMs > 0) await new Promise<void>((resolve) => clock.after(leftMs, resolve));
    return this.#dials
      .filter(
        (dial) => clock.nowMs() - dial.atMs < EXPIRY_MS && !known.some((each) => haveSameUrls(each, dial)),
      )
      .map(({ peerUrls }) => ({ name: `the unlisted member at ${peerUrls.join(",")}`, peerUrls }));
  }
}
