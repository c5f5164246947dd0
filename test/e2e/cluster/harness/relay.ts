/** Forwards an accepted TCP connection to a port on this host, and applies the faults of its link in both directions. */

import { connect, type Socket } from "node:net";
import type { Prng } from "../../../../src/lib/prng.ts";
import { Flow } from "./flow.ts";
import type { LinkFault } from "./links.ts";

/** The side that has opened a connection, or the side that has accepted it. */
export type Side = "dialler" | "target";

export class Relay {
  readonly #dialled: Socket;
  readonly #fault: (from: Side) => LinkFault | undefined;
  readonly #onEnd: () => void;
  #target: Socket | undefined;
  #flows: Flow[] = [];

  /**
   * @param fault - Returns the current fault for the bytes that one side sends.
   * @param onEnd - Called when both sockets are closed.
   */
  constructor(dialled: Socket, fault: (from: Side) => LinkFault | undefined, onEnd: () => void) {
    this.#dialled = dialled;
    this.#fault = fault;
    this.#onEnd = onEnd;
    dialled.on("error", this.#onError);
  }

  /** Connects to `port` and starts forwarding. `head` holds the bytes that were already read from the dialler. */
  open(port: number, prng: Prng, head?: Buffer): void {
    if (this.#faultKinds().includes("reset")) {
      this.reset();
      return;
    }
    const target = connect({ port, host: "127.0.0.1", allowHalfOpen: true, noDelay: true });
    this.#target = target;
    target.on("error", this.#onError);
    const forward = new Flow(this.#dialled, target, () => this.#fault("dialler"), prng);
    const backward = new Flow(target, this.#dialled, () => this.#fault("target"), prng);
    this.#flows = [forward, backward];
    const closed = (): void => {
      if (this.#dialled.destroyed && target.destroyed) this.#onEnd();
    };
    this.#dialled.once("close", closed);
    target.once("close", closed);
    if (head !== undefined) forward.push(head);
  }

  /** Applies a change of the link's faults. */
  refresh(): void {
    const kinds = this.#faultKinds();
    const hasLostBytes = this.#flows.some((flow, side) => flow.hasDropped && kinds[side] !== "drop");
    if (kinds.includes("reset") || hasLostBytes) this.reset();
    else for (const flow of this.#flows) flow.refresh();
  }

  reset(): void {
    for (const flow of this.#flows) flow.stop();
    this.#dialled.resetAndDestroy();
    this.#target?.resetAndDestroy();
    this.#onEnd();
  }

  /** Resets both sides. If the link is cut, the other side must not notice until the link is restored. */
  readonly #onError = (): void => {
    const kinds = this.#faultKinds();
    if (!kinds.includes("stall") && !kinds.includes("drop")) this.reset();
  };

  #faultKinds(): (LinkFault["kind"] | undefined)[] {
    return [this.#fault("dialler")?.kind, this.#fault("target")?.kind];
  }
}
