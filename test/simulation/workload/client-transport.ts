/**
 * Carries the calls of simulated clients to members, and classifies each outcome as the client would see it.
 */

import { RequestError } from "../../../src/lib/errors.ts";
import type { VirtualTime } from "../environment/virtual-time.ts";
import type { FullMember } from "../members/full-member.ts";
import type { ClientSide } from "../members/seams.ts";
import type { Random } from "../random.ts";

/** The outcome of a call from the client's point of view. */
export type CallOutcome<T> =
  | { readonly kind: "completed"; readonly value: T }
  /** The state machine rejected the request, as it would on every member. */
  | { readonly kind: "rejected"; readonly error: RequestError }
  /** The call definitely had no effect. */
  | { readonly kind: "failed" }
  | { readonly kind: "unknown" };

/** Error codes that guarantee that the member did not accept the request. */
const harmless = new Set(["tooManyRequests", "notLeader", "learner"]);
const CLIENT_LATENCY_MS = 0.3;
/** Delay from a member's crash until its clients see the connection break. */
const BROKEN_CONNECTION_MS = 5;

/** The transport from clients to members. Connections can break, and responses can be lost or late. */
export class ClientTransport {
  readonly #time: VirtualTime;
  readonly #random: Random;
  readonly #members: () => readonly FullMember[];
  /** Number of calls in flight. The run can end only when it is zero. */
  open = 0;

  constructor(time: VirtualTime, random: Random, members: () => readonly FullMember[]) {
    this.#time = time;
    this.#random = random;
    this.#members = members;
  }

  sleep(durationMs: number): Promise<void> {
    return new Promise((resolve) => this.#time.after(durationMs, "sleep", resolve));
  }

  /** Picks a random serving member. Paused members are included, because clients cannot detect a pause. */
  pick(random: Random): FullMember | undefined {
    const serving = this.#members().filter((member) => member.client !== undefined);
    return serving.length === 0 ? undefined : random.pick(serving);
  }

  call<T>(
    member: FullMember,
    work: (node: ClientSide) => Promise<T>,
    timeoutMs: number,
  ): Promise<CallOutcome<T>> {
    this.open++;
    return new Promise((resolve) => {
      let isOver = false;
      let isSent = false;
      const end = (outcome: CallOutcome<T>): void => {
        if (isOver) return;
        isOver = true;
        this.open--;
        member.waiting.delete(gone);
        timer.cancel();
        resolve(outcome);
      };
      const gone = (): void => {
        this.#time.after(BROKEN_CONNECTION_MS, "connection broken", () =>
          end({ kind: isSent ? "unknown" : "failed" }),
        );
      };
      const timer = this.#time.after(timeoutMs, "client timeout", () => end({ kind: "unknown" }));
      member.waiting.add(gone);
      this.#time.after(this.#latencyMs(), "client call", () =>
        member.process.arrive(undefined, () => {
          const node = member.client;
          if (node === undefined) {
            end({ kind: "failed" });
            return;
          }
          isSent = true;
          const respond = (outcome: CallOutcome<T>): void => {
            // A killed process never responds, and a paused one responds only after it resumes.
            member.process.run(() => {
              this.#time.after(this.#latencyMs(), "client response", () => end(outcome));
            });
          };
          work(node).then(
            (value) => respond({ kind: "completed", value }),
            (error: unknown) => respond(failureOf(error)),
          );
        }),
      );
    });
  }

  #latencyMs(): number {
    return CLIENT_LATENCY_MS * (0.5 + this.#random.fraction());
  }
}

function failureOf(error: unknown): CallOutcome<never> {
  if (!(error instanceof RequestError)) throw error;
  if (error.kind === "request") return { kind: "rejected", error };
  return { kind: harmless.has(error.code) ? "failed" : "unknown" };
}
