/**
 * The checks through which every client request enters, over gRPC, the JSON gateway and the REST API. They decide
 * whether this member can serve the call in its current state, and whether the caller may make it.
 */

import { isUtf8 } from "node:buffer";
import { alarmAction, alarmType } from "../../codec/index.ts";
import { localLoginHeader } from "../../lib/api/local-login.ts";
import type { Clock, Timer } from "../../lib/clock.ts";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { Logger } from "../../lib/logger.ts";
import { type Caller, memberItself } from "../auth/index.ts";
import type { Config } from "../config/index.ts";
import type { MemberNode } from "../node/index.ts";
import { andThen, type MaybePromise } from "../util/maybe-promise.ts";
import type { Credentials } from "./credentials/credentials.ts";
import type { CallContext, ServerStream } from "./transport/transport.ts";

const noop = (): void => {};
const usualLimit = (): undefined => undefined;

/** The conditions under which a call reaches its handler. */
export interface CallPolicy {
  /**
   * Who may call when authentication is enabled.
   * - "anyone": no credentials are needed, and the request must be small.
   * - "user": any authenticated user, or any name in a client certificate. The handler checks the permissions that
   *   depend on the request's content.
   * - "root": users with the root role.
   * - "eachRequest": a stream whose handler authorizes each request. Without valid credentials, they must be small.
   */
  readonly access: "anyone" | "user" | "root" | "eachRequest";
  /** "members" includes learners. "always" skips all preconditions, which suits a health check. */
  readonly servedBy: "voters" | "members" | "always";
  /** True for Authenticate, and for the RPCs that accept the token with which a member without a leader responds to it. */
  readonly acceptsLocalLogin?: boolean;
  /** True if health checks need this RPC, so that its handler decides about a client that --initial-admin locks out. */
  readonly isHealthProbe?: boolean;
}

export interface GuardOptions {
  readonly config: Config;
  readonly clock: Clock;
  readonly log: Logger;
}

/**
 * Runs the checks that precede the validation of a request, in this order: learner, client API version, leader,
 * credentials and, for writes, the storage quota.
 */
export class RequestGuard {
  readonly #node: MemberNode;
  readonly #credentials: Credentials;
  readonly #log: Logger;
  readonly #leaderMonitor: LeaderMonitor;
  #raisingAlarm: Promise<void> | undefined;

  constructor(node: MemberNode, credentials: Credentials, options: GuardOptions) {
    this.#node = node;
    this.#credentials = credentials;
    this.#log = options.log;
    this.#leaderMonitor = new LeaderMonitor(node, options.clock, options.config.electionTimeoutMs);
  }

  /**
   * Checks a call against its policy, using only its metadata. Returns the call's limit on the size of a request
   * message, in bytes, or undefined if the usual limit applies.
   *
   * @throws RequestError if a precondition fails, or if the credentials are missing, invalid or insufficient.
   */
  admit(policy: CallPolicy, call: CallContext): MaybePromise<number | undefined> {
    const { access } = policy;
    if (policy.servedBy !== "always") this.#checkPreconditions(policy, call);
    if (access === "anyone") return limits.anonymousRequestBytesMax;
    if (!this.#node.authorizer.users.isEnabled) {
      if (!this.#credentials.isLockedOut(call)) return undefined;
      if (policy.isHealthProbe) return limits.anonymousRequestBytesMax;
      throw new RequestError("permissionDenied");
    }
    if (policy.acceptsLocalLogin) this.#credentials.acceptLocalToken(call);
    if (access === "eachRequest") return this.#streamMessageBytesMax(call);
    return this.#credentials.authorize(
      call,
      access === "root" ? this.#assertRoot : this.#assertUser,
      usualLimit,
    );
  }

  readonly #assertRoot = (caller: Caller | undefined): void => this.#node.authorizer.assertRoot(caller);
  readonly #assertUser = (caller: Caller | undefined): void =>
    this.#node.authorizer.assertAuthenticated(caller);

  #streamMessageBytesMax(call: CallContext): MaybePromise<number | undefined> {
    const identified = this.#credentials.identifyCaller(call);
    // The stream's handler reports an invalid token in its response to the first request.
    const caller = identified instanceof Promise ? identified.catch(() => undefined) : identified;
    return andThen(caller, (known) => (known === undefined ? limits.anonymousRequestBytesMax : undefined));
  }

  #checkPreconditions({ servedBy, acceptsLocalLogin }: CallPolicy, context: CallContext): void {
    if (this.#node.isLearner && servedBy !== "members") throw new RequestError("learner");
    const { metadata } = context;
    const version = metadata.get("client-api-version");
    if (version !== undefined && !isUtf8Header(version)) throw new RequestError("invalidClientApiVersion");
    if (this.#node.leaderId === 0n && metadata.get("hasleader") === "true") {
      // A local login has both headers, so that a server without this feature rejects it immediately.
      if (!(acceptsLocalLogin && metadata.has(localLoginHeader))) throw new RequestError("noLeader");
    }
  }

  /**
   * If the client of a stream requires a leader (`hasleader` metadata), checks for one once per election
   * timeout. After three consecutive checks without one,
   * `onLost` runs and the stream ends with a "no leader" error.
   *
   * @returns A function that stops the monitoring. It must be called when the stream ends for any other
   *   reason.
   */
  monitorLeader(stream: Pick<ServerStream, "context" | "end">, onLost: () => void): () => void {
    if (stream.context.metadata.get("hasleader") !== "true") return noop;
    return this.#leaderMonitor.watch(() => {
      onLost();
      stream.end(new RequestError("noLeader"));
    });
  }

  /**
   * Returns undefined if a write of `costBytes` bytes may proceed immediately. Otherwise returns a promise, which
   * resolves once a compaction has freed enough space for the write. If no compaction can, raises the NOSPACE alarm and
   * rejects with a "no space" error. `WriteThrottle.wait` lists the other errors.
   *
   * The alarm and the queue of waiting writes affect other clients, so the callback `assertPermitted` first checks
   * that the client may write. If the callback throws, the promise rejects with the thrown error.
   */
  waitForQuota(
    costBytes: number,
    call: CallContext,
    assertPermitted: () => MaybePromise<void>,
  ): Promise<void> | undefined {
    if (costBytes === 0) return undefined;
    const mustWait = this.#node.writeThrottle.mustWait(costBytes);
    if (!mustWait && this.#node.fitsQuota(costBytes)) return undefined;
    return this.#waitOrReject(costBytes, call, assertPermitted);
  }

  async #waitOrReject(
    costBytes: number,
    call: CallContext,
    assertPermitted: () => MaybePromise<void>,
  ): Promise<void> {
    const { writeThrottle } = this.#node;
    await assertPermitted();
    if (writeThrottle.mustWait(costBytes)) await writeThrottle.wait(costBytes, call, call.timeoutMs);
    if (this.#node.fitsQuota(costBytes)) return;
    // Concurrent rejected writes share one alarm proposal.
    this.#raisingAlarm ??= this.#raiseNoSpace().finally(() => {
      this.#raisingAlarm = undefined;
    });
    await this.#raisingAlarm;
    throw new RequestError("noSpace");
  }

  async #raiseNoSpace(): Promise<void> {
    const { memberId } = this.#node;
    const isRaised = this.#node.state.alarms
      .list()
      .some((alarm) => alarm.memberId === memberId && alarm.alarm === alarmType.noSpace);
    if (isRaised) return;
    try {
      const request = { action: alarmAction.activate, memberId, alarm: alarmType.noSpace };
      await this.#node.proposer.propose({ kind: "alarm", request }, memberItself);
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

/**
 * Number of consecutive checks without a leader after which streams that require a leader are cancelled (the
 * same as etcd's).
 */
const CHECKS_WITHOUT_LEADER_MAX = 3;

/**
 * Implements etcd's "require leader" option for long-lived streams. A client that sets the option gets an
 * error when its member has lost the leader, and can then switch to another member.
 *
 * Cancels Watch and LeaseKeepAlive streams when this member has had no leader for three checks in a row. The
 * checks are one election timeout apart. Only streams that the client opened with etcd's "require leader"
 * option are cancelled.
 */
export class LeaderMonitor {
  readonly #node: Pick<MemberNode, "leaderId">;
  readonly #clock: Clock;
  readonly #electionTimeoutMs: number;
  readonly #cancels = new Set<() => void>();
  #timer: Timer | undefined;
  #checksWithoutLeader = 0;

  constructor(node: Pick<MemberNode, "leaderId">, clock: Clock, electionTimeoutMs: number) {
    this.#node = node;
    this.#clock = clock;
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  /**
   * Registers `cancel` to run once if this member has no Raft leader at three consecutive checks, one
   * election timeout apart. Returns a function that unregisters it.
   */
  watch(cancel: () => void): () => void {
    this.#cancels.add(cancel);
    this.#timer ??= this.#clock.every(this.#electionTimeoutMs, () => this.#checkLeader());
    return () => {
      this.#cancels.delete(cancel);
      this.#stopWhenIdle();
    };
  }

  #checkLeader(): void {
    this.#checksWithoutLeader = this.#node.leaderId === 0n ? this.#checksWithoutLeader + 1 : 0;
    if (this.#checksWithoutLeader < CHECKS_WITHOUT_LEADER_MAX) return;
    const cancels = [...this.#cancels];
    this.#cancels.clear();
    for (const cancel of cancels) cancel();
    this.#stopWhenIdle();
  }

  #stopWhenIdle(): void {
    if (this.#cancels.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#checksWithoutLeader = 0;
  }
}
