/** Probes whether a cluster or a member is available, for example to measure the length of an outage. */

import { createPrng } from "../../../../src/lib/prng.ts";
import type { Cluster, Member } from "../harness/index.ts";
import { CALL_TIMEOUT_MS, Connections } from "./connections.ts";
import { execute } from "./execute.ts";
import type { Recorder } from "./recorder.ts";

export interface ProbeOptions {
  readonly members: () => readonly Member[];
  readonly limitMs: number;
  /** Interval between probe writes, regardless of whether earlier writes have completed. */
  readonly periodMs?: number;
}

/** Sends probe writes and reads, and records them in the history. Probes do not wait for each other. */
export class Prober {
  readonly #recorder: Recorder;
  readonly #connections: Connections;
  readonly #pending = new Set<Promise<unknown>>();

  constructor(cluster: Cluster, recorder: Recorder) {
    this.#recorder = recorder;
    this.#connections = new Connections(cluster, createPrng(1));
  }

  /**
   * Sends writes to the members in turn until one is acknowledged. Returns the elapsed milliseconds, or
   * undefined after `limitMs`.
   */
  firstAcknowledged(options: ProbeOptions): Promise<number | undefined> {
    const beganMs = performance.now();
    return new Promise((resolve) => {
      let attempt = 0;
      let isOver = false;
      const finish = (tookMs: number | undefined): void => {
        isOver = true;
        clearInterval(timer);
        resolve(tookMs);
      };
      const probe = (): void => {
        if (performance.now() - beganMs > options.limitMs) {
          finish(undefined);
          return;
        }
        const members = options.members();
        const member = members[attempt % Math.max(1, members.length)];
        attempt += 1;
        if (member === undefined) return;
        void this.put(member).then((isAcknowledged) => {
          if (isAcknowledged && !isOver) finish(performance.now() - beganMs);
        });
      };
      const timer = setInterval(probe, options.periodMs ?? 25);
      probe();
    });
  }

  /** Sends one write to `member` and returns whether it was acknowledged. */
  put(member: Member): Promise<boolean> {
    const put = { kind: "put", key: "probe", value: this.#recorder.newValue(), lease: "" } as const;
    const request = { kind: "txn", compares: [], success: [put], failure: [] } as const;
    return this.#send("probe write", member, request).then((revision) => revision !== undefined);
  }

  /**
   * Sends one linearizable read to `member`. Returns the response's revision, or undefined if the read
   * failed.
   */
  read(member: Member, timeoutMs = CALL_TIMEOUT_MS): Promise<number | undefined> {
    const request = { kind: "range", key: "probe", rangeEnd: "", revision: 0 } as const;
    return this.#send("probe read", member, request, timeoutMs);
  }

  /** Waits for all pending calls, then closes the connections. */
  async close(): Promise<void> {
    await Promise.all(this.#pending);
    this.#connections.close();
  }

  async #send(
    kind: string,
    member: Member,
    request: Parameters<typeof execute>[1],
    timeoutMs = CALL_TIMEOUT_MS,
  ): Promise<number | undefined> {
    const sent = this.#recorder.perform(kind, this.#recorder.newClient(), request, () =>
      execute(this.#connections.to(member), request, { timeoutMs }),
    );
    this.#pending.add(sent);
    try {
      const { response } = await sent;
      return response === undefined || response.kind === "rejected" ? undefined : response.revision;
    } finally {
      this.#pending.delete(sent);
    }
  }
}
