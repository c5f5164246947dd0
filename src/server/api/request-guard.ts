/**
 * The first checks on a client request. They decide whether this member can serve the request in its current
 * state.
 */

import { isUtf8 } from "node:buffer";
import { alarmAction, alarmType } from "../../codec/index.ts";
import type { MaybePromise } from "../../lib/async/maybe-promise.ts";
import type { Clock } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";
import type { Logger } from "../../lib/logger.ts";
import { memberItself } from "../auth/index.ts";
import type { ServerNode } from "../node/index.ts";
import { LeaderMonitor } from "./leader-monitor.ts";
import type { CallContext, ServerStream } from "./transport/transport.ts";

const noop = (): void => {};

export interface GuardOptions {
  readonly electionTimeoutMs: number;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Runs the checks that precede the validation of a request, in etcd's order: learner, client API version,
 * leader and, for writes, the storage quota. Authentication comes later (see `credentials/`).
 */
export class RequestGuard {
  readonly #node: ServerNode;
  readonly #log: Logger;
  readonly #leaderMonitor: LeaderMonitor;
  #raisingAlarm: Promise<void> | undefined;

  constructor(node: ServerNode, options: GuardOptions) {
    this.#node = node;
    this.#log = options.log;
    this.#leaderMonitor = new LeaderMonitor(node, options.clock, options.electionTimeoutMs);
  }

  /**
   * Checks that this member can serve the call.
   *
   * @param isServedByLearner - True for the requests that a learner serves: Status, Snapshot and serializable
   *   Range.
   * @throws RequestError `learner`, `invalidClientApiVersion` or `noLeader`.
   */
  checkPreconditions(context: CallContext, isServedByLearner: boolean): void {
    if (this.#node.isLearner && !isServedByLearner) throw new RequestError("learner");
    const { metadata } = context;
    const version = metadata.get("client-api-version");
    if (version !== undefined && !isUtf8Header(version)) throw new RequestError("invalidClientApiVersion");
    if (this.#node.leaderId === 0n && metadata.get("hasleader") === "true") {
      throw new RequestError("noLeader");
    }
  }

  /**
   * Checks that this member can serve a streaming call. If the client requires a leader (`hasleader`
   * metadata), also checks for a leader once per election timeout. After three consecutive checks without
   * one, `onLost` runs and the stream ends with a "no leader" error.
   *
   * @returns A function that stops the monitoring. It must be called when the stream ends for any other
   *   reason.
   */
  checkStreamPreconditions(stream: ServerStream, onLost: () => void): () => void {
    this.checkPreconditions(stream.context, false);
    if (stream.context.metadata.get("hasleader") !== "true") return noop;
    return this.#leaderMonitor.watch(() => {
      onLost();
      stream.end(new RequestError("noLeader"));
    });
  }

  /**
   * Returns undefined if a write of `costBytes` bytes fits in the storage quota. Otherwise, raises the
   * NOSPACE alarm and returns a promise that rejects with a "no space" error.
   *
   * The alarm affects the whole cluster, so the callback `assertPermitted` first checks that the client may
   * write. If the callback throws, no alarm is raised and the promise rejects with the thrown error.
   */
  rejectIfOverQuota(
    costBytes: number,
    assertPermitted: () => MaybePromise<void>,
  ): Promise<never> | undefined {
    if (costBytes === 0 || this.#node.fitsQuota(costBytes)) return undefined;
    return this.#rejectWithNoSpace(assertPermitted);
  }

  async #rejectWithNoSpace(assertPermitted: () => MaybePromise<void>): Promise<never> {
    await assertPermitted();
    // Concurrent rejected writes share one alarm proposal.
    this.#raisingAlarm ??= this.#raiseNoSpace().finally(() => {
      this.#raisingAlarm = undefined;
    });
    await this.#raisingAlarm;
    throw new RequestError("noSpace");
  }

  async #raiseNoSpace(): Promise<void> {
    const { memberId } = this.#node;
    const isRaised = this.#node
      .alarms()
      .some((alarm) => alarm.memberId === memberId && alarm.alarm === alarmType.noSpace);
    if (isRaised) return;
    try {
      const request = { action: alarmAction.activate, memberId, alarm: alarmType.noSpace };
      await this.#node.propose({ kind: "alarm", request }, memberItself);
      this.#log.warn("storage quota exceeded; raised the NOSPACE alarm", {
        quotaBytes: this.#node.quotaBytes,
      });
    } catch (error) {
      // The write is rejected anyway, and the next write tries to raise the alarm again.
      this.#log.error("could not raise the NOSPACE alarm", { error });
    }
  }
}

function isUtf8Header(value: string): boolean {
  for (let i = 0; i < value.length; i++) {
    if (value.charCodeAt(i) >= 0x80) return isUtf8(Buffer.from(value, "latin1"));
  }
  return true;
}
