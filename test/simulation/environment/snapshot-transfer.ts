/**
 * Simulates streaming a snapshot from the leader to a follower, including interrupted and corrupt transfers.
 */

import type { Message } from "../../../src/server/raft/index.ts";
import type { StateSnapshot } from "../../../src/server/state/index.ts";
import type { Random } from "../random.ts";
import type { Endpoint, TransferNetwork } from "./endpoint.ts";
import type { VirtualTime } from "./virtual-time.ts";

interface Transfer {
  readonly network: TransferNetwork;
  readonly time: VirtualTime;
  readonly random: Random;
  readonly from: Endpoint;
  readonly message: Message;
  readonly state: StateSnapshot;
}

/** The snapshot stream was interrupted or failed its integrity check. */
class TransferError extends Error {
  override readonly name = "TransferError";
}

/**
 * Transfers one snapshot chunk by chunk. The transfer fails if the link breaks. It may also fail at random,
 * either midway or with a digest mismatch at the end.
 */
export function carrySnapshot(transfer: Transfer): void {
  const { network, time, random, from, message, state } = transfer;
  const { to } = message;
  const target = network.endpoint(to);
  network.counts.add("snapshots sent");
  const isFailing = network.isDisturbed && random.chance(network.settings.snapshotFailureRate);
  // Number of chunks after which the transfer fails. A number beyond the last chunk models a digest mismatch.
  const failsAfter = isFailing ? random.below(4) : Number.POSITIVE_INFINITY;
  const iterator = iteratorOf(state.chunks);
  const inbox = new Inbox();
  let sent = 0;
  let isOver = false;
  const end = (succeeded: boolean): void => {
    if (isOver) return;
    isOver = true;
    state.close();
    if (!succeeded) network.counts.add("snapshots cut off");
    from.process.post(network.settings.latencyMs, `snapshot sent ${to}`, () =>
      from.handler.snapshotSent(to, succeeded),
    );
  };
  const fail = (): void => {
    target?.process.run(() => inbox.fail(new TransferError("the snapshot transfer was interrupted")));
    end(false);
  };
  const isBroken = (): boolean =>
    target === undefined ||
    network.endpoint(to) !== target ||
    network.link(from.id, to).isBlocked ||
    from.process.isKilled;

  const next = (): void => {
    if (isOver) return;
    if (isBroken() || sent >= failsAfter) {
      fail();
      return;
    }
    const result = iterator.next();
    if (!(result instanceof Promise)) {
      carry(result);
      return;
    }
    result.then(
      (chunk) => from.process.run(() => carry(chunk)),
      () => from.process.run(fail),
    );
  };
  const carry = (chunk: IteratorResult<Buffer>): void => {
    if (isOver) return;
    const bytes = chunk.done === true ? 0 : chunk.value.length;
    // Bandwidth is unlimited after healing, as for messages. Members must converge within seconds, however
    // far one is behind.
    const { latencyMs, bytesPerMs } = network.settings;
    const delayMs = latencyMs + (network.isDisturbed ? bytes / bytesPerMs : 0);
    time.after(delayMs, `snapshot ${from.id}>${to} ${sent} ${bytes}`, () => {
      if (isBroken()) {
        fail();
        return;
      }
      const receiver = target!;
      if (sent === 0) {
        receiver.process.run(() => {
          receiver.handler.receiveSnapshot(message, inbox.chunks()).then(
            () => end(true),
            () => end(false),
          );
        });
      }
      sent++;
      if (chunk.done !== true) {
        const copy = new Uint8Array(chunk.value);
        receiver.process.run(() => inbox.push(copy));
        from.process.run(next);
      } else if (failsAfter !== Number.POSITIVE_INFINITY) {
        fail();
      } else {
        receiver.process.run(() => inbox.finish());
      }
    });
  };
  next();
  // A dead member never responds, so poll the link the way the sender would notice a closed connection.
  const watch = (): void => {
    if (isOver) return;
    if (isBroken()) fail();
    else time.after(WATCH_MS, "snapshot watch", watch);
  };
  time.after(WATCH_MS, "snapshot watch", watch);
}

const WATCH_MS = 1_000;

function iteratorOf(chunks: StateSnapshot["chunks"]): Iterator<Buffer> | AsyncIterator<Buffer> {
  return Symbol.iterator in chunks ? chunks[Symbol.iterator]() : chunks[Symbol.asyncIterator]();
}

/** Buffers the chunks that have arrived until the receiver reads them. */
class Inbox {
  readonly #chunks: Uint8Array[] = [];
  #error: Error | undefined;
  #isWhole = false;
  #wake: (() => void) | undefined;

  push(chunk: Uint8Array): void {
    this.#chunks.push(chunk);
    this.#wakeUp();
  }

  finish(): void {
    this.#isWhole = true;
    this.#wakeUp();
  }

  fail(error: Error): void {
    this.#error ??= error;
    this.#wakeUp();
  }

  async *chunks(): AsyncGenerator<Uint8Array> {
    for (;;) {
      const chunk = this.#chunks.shift();
      if (chunk !== undefined) yield chunk;
      else if (this.#error !== undefined) throw this.#error;
      else if (this.#isWhole) return;
      else
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
    }
  }

  #wakeUp(): void {
    this.#wake?.();
    this.#wake = undefined;
  }
}
