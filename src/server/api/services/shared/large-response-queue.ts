/**
 * The queue through which the KV, Lease and Watch services limit the CPU time and memory that very large responses
 * take.
 */

import type { Clock } from "../../../../lib/clock.ts";
import type { MaybePromise } from "../../../util/maybe-promise.ts";
import type { Steps } from "../../../util/time-slicing.ts";
import { type Waiter, WaitList } from "../../../util/wait-list.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import { heldBytesOf, type Sized } from "../../memory/response-pool.ts";
import type { CallContext } from "../../transport/transport.ts";
import { joinParts, MEDIUM_BYTES_MAX, type ResponseParts } from "./chunked-encoder.ts";

const NOTHING = Buffer.alloc(0);

export type Call = Pick<CallContext, "isCancelled" | "account">;

/**
 * Builds large responses one at a time and in small steps, so that they do not block the event loop. The
 * queue pauses while the memory for unread responses is full.
 */
export class LargeResponseQueue {
  readonly #memory: ClientMemory;
  readonly #waitsForMemory: boolean;
  readonly #waiting = new WaitList<Waiter & { readonly call: Call }>();
  #isRunning = false;
  #endTurn: () => void = () => {};

  /** Set `waitsForMemory` to false if the callers have already reserved the memory for their responses. */
  constructor(memory: ClientMemory, waitsForMemory = true) {
    this.#memory = memory;
    this.#waitsForMemory = waitsForMemory;
  }

  /**
   * Builds a large gRPC response when it is the call's turn, and resolves with the encoded bytes. The result
   * may be an empty buffer if the call is cancelled first.
   */
  enqueue(begin: () => MaybePromise<ResponseParts>, call: Call): Promise<Buffer> {
    return this.enqueueSteps(async () => joinParts(await begin()), call);
  }

  /** Like `enqueue`, for a response of any type. */
  enqueueSteps<T extends Sized>(begin: () => MaybePromise<Steps<T>>, call: Call): Promise<T | Buffer> {
    return this.inTurn(call, async () => buildInSteps(await begin(), call, this.#memory.clock));
  }

  /** Runs `build` when it is the call's turn. Resolves with an empty buffer if the call is cancelled first. */
  async inTurn<T extends Sized>(call: Call, build: () => Promise<T>): Promise<T | Buffer> {
    const turn = new Promise<boolean>((resume) => this.#waiting.add({ call, resume }));
    if (!this.#isRunning) void this.#run();
    if (!(await turn)) return NOTHING;
    try {
      // The size is not known yet. On a member with little memory, the estimate keeps other queues from building too.
      return await (this.#waitsForMemory ? this.#memory.responses.build(MEDIUM_BYTES_MAX, build) : build());
    } finally {
      this.#endTurn();
    }
  }

  async #run(): Promise<void> {
    const { responses } = this.#memory;
    const waiting = this.#waiting;
    const anyCall = {
      get isCancelled() {
        return waiting.first === undefined;
      },
    };
    let [hasWaited, isLightestNext] = [false, false];
    this.#isRunning = true;
    while (!anyCall.isCancelled) {
      if (this.#waitsForMemory && responses.mustWait) {
        await responses.waitForCapacity(anyCall);
        hasWaited = true;
        if (responses.isFull) continue;
      }
      // Once memory has been short, the call whose connection holds the least gets every second turn. Otherwise it would
      // wait until all the clients ahead of it have been found to be slow readers.
      isLightestNext = hasWaited && !isLightestNext;
      const next = isLightestNext ? waiting.takeLowest(heldBytesOf) : waiting.takeFirst();
      if (next === undefined) break;
      await new Promise<void>((resolve) => {
        this.#endTurn = resolve;
        next.resume(true);
      });
    }
    this.#isRunning = false;
  }
}

async function buildInSteps<T>(response: Steps<T>, call: Call, clock: Clock): Promise<T | Buffer> {
  for (;;) {
    if (call.isCancelled) return NOTHING;
    const step = response.next();
    if (step.done === true) return step.value;
    await clock.timeSlices.next();
  }
}
