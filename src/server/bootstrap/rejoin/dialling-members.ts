/**
 * Finds the members that --initial-cluster does not list, because they were added later. They keep dialling this
 * member's peer URL for as long as their cluster has a member there.
 */

import type { Clock } from "../../../lib/clock.ts";
import type { InitialMember } from "../../config/index.ts";
import { peerLimits } from "../../peer/index.ts";
import { haveSameUrls } from "../cluster-bootstrap.ts";

/** Time within which a running member dials again, even if its last attempt gets no response. It includes a margin. */
const LISTEN_MS = peerLimits.dialTimeoutMs + 2 * peerLimits.redialMsMax;

/**
 * The members that have tried to connect to a waiting member. None is forgotten when it stops, because it still has its
 * data.
 */
export class DiallingMembers {
  readonly #clock: Clock;
  #openedMs: number;
  #members: InitialMember[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#openedMs = clock.nowMs();
  }

  /** Starts the time in which running members can dial. */
  markPortOpen(): void {
    this.#openedMs = this.#clock.nowMs();
  }

  record(peerUrls: readonly string[]): void {
    const member = { name: `the unlisted member at ${peerUrls.join(",")}`, peerUrls };
    const others = this.#members.filter((each) => !haveSameUrls(each, member));
    this.#members = [member, ...others].slice(0, peerLimits.provisionalPeersMax);
  }

  /** Waits until every running member has had time to dial, and returns those that are not among `known`. */
  async findOthers(known: readonly InitialMember[]): Promise<InitialMember[]> {
    const clock = this.#clock;
    const leftMs = this.#openedMs + LISTEN_MS - clock.nowMs();
    if (leftMs > 0) await new Promise<void>((resolve) => clock.after(leftMs, resolve));
    return this.#members.filter((member) => !known.some((each) => haveSameUrls(each, member)));
  }
}
