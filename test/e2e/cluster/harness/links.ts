/**
 * The table of network faults between members. Tests change it, and each `PeerProxy` applies it to its
 * connections.
 */

/** A fault that affects the bytes sent from one member to another. */
export type LinkFault =
  /** Bytes are held and delivered when the fault ends, as when TCP retransmits lost packets. */
  | { readonly kind: "stall" }
  /** Bytes are discarded. A connection that lost bytes is reset when the fault ends. */
  | { readonly kind: "drop" }
  /** Existing and new connections are reset. */
  | { readonly kind: "reset" }
  /** Bytes are delayed and limited to `bytesPerSecond`, but stay in order. */
  | {
      readonly kind: "slow";
      readonly delayMs: number;
      readonly jitterMs: number;
      readonly bytesPerSecond: number;
    };

/**
 * The traffic that a fault affects.
 *
 * - "all": every byte in that direction, including responses to the other member's requests, as with packet
 *   loss.
 * - "messages": only the direction of a connection that carries Raft messages. Responses still arrive.
 */
export type LinkScope = "all" | "messages";

interface LinkRule {
  readonly fault: LinkFault;
  readonly scope: LinkScope;
}

/** The current fault of each directed link, by member name. A link without a rule is healthy. */
export class Links {
  readonly #rules = new Map<string, LinkRule>();
  readonly #listeners = new Set<() => void>();

  /** Calls `listener` after each change. Returns a function that unsubscribes it. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Sets the fault of every link from a member in `from` to a member in `to`. An undefined fault restores the
   * links.
   */
  set(
    from: readonly string[],
    to: readonly string[],
    fault: LinkFault | undefined,
    scope: LinkScope = "all",
  ): void {
    for (const sender of from) {
      for (const receiver of to) {
        if (sender === receiver) continue;
        const link = `${sender}>${receiver}`;
        if (fault === undefined) this.#rules.delete(link);
        else this.#rules.set(link, { fault, scope });
      }
    }
    this.#changed();
  }

  /** Sets a fault in both directions between two groups of members. */
  split(left: readonly string[], right: readonly string[], fault: LinkFault): void {
    this.set(left, right, fault);
    this.set(right, left, fault);
  }

  heal(): void {
    this.#rules.clear();
    this.#changed();
  }

  get faultCount(): number {
    return this.#rules.size;
  }

  /**
   * Returns the fault for bytes from `sender` to `receiver`. `carriesMessages` is false for the response
   * direction of a connection.
   */
  faultOf(sender: string, receiver: string, carriesMessages: boolean): LinkFault | undefined {
    const rule = this.#rules.get(`${sender}>${receiver}`);
    if (rule === undefined || (rule.scope === "messages" && !carriesMessages)) return undefined;
    return rule.fault;
  }

  #changed(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
