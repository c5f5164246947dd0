/** Admits this member's writes under one prefix that has a quota. See "Quotas per prefix" in ../DESIGN.md. */

import type { PutRequest, QuotaRule, RequestOp } from "../../../codec/index.ts";
import { type QuotaResource, quotaResources, quotedPrefix } from "../../../lib/api/quota.ts";
import type { ByteString } from "../../../lib/bytes.ts";
import { RequestError } from "../../../lib/errors.ts";
import { type PrefixUsage, putCost } from "../../mvcc/index.ts";
import { costOf } from "../../storage/index.ts";
import type { MemberNode } from "../node.ts";
import type { ClientCall } from "../types.ts";
import { type Growth, growthOf, noGrowth, putsOf, sumOf } from "./growth.ts";

/**
 * Share of a limit that one member's proposals in flight may take. Other members cannot see them, so the usage can
 * exceed the limit by this much for each member.
 */
const IN_FLIGHT_SHARE = 0.1;
/**
 * Share of the limit on live bytes up to which existing keys may grow. Kubernetes adds a timestamp to an object in
 * order to delete it.
 */
const UPDATE_SHARE = 1.1;

/** A write that may put keys under prefixes that have a quota. */
export interface Write {
  readonly operations: readonly RequestOp[];
  readonly labelBytes: number;
  readonly call: ClientCall | undefined;
  /** The time (`Clock.nowMs`) until which the write may wait to be proposed. */
  readonly deadlineMs: number;
}

/** The state of admission for one prefix. */
export class PrefixGate {
  readonly prefix: ByteString;
  /** The memory that the waiting writes hold, in bytes. */
  waitingBytes = 0;
  readonly #node: MemberNode;
  #reserved = noGrowth;
  /** Resolves when the last waiting write has been admitted or rejected. */
  #queueEnd: Promise<unknown> = Promise.resolve();
  #changed: PromiseWithResolvers<void> | undefined;

  constructor(node: MemberNode, prefix: ByteString) {
    this.#node = node;
    this.prefix = prefix;
  }

  /** Returns the most that a write can add, whatever is applied before it. */
  worstGrowthOf({ operations, labelBytes }: Write): Growth {
    return growthOf(operations, (put) => {
      if (!put.key.startsWith(this.prefix)) return noGrowth;
      const bytes =
        putCost(put, labelBytes) + (put.ignoreValue ? this.#node.settings.requestSizeBytesMax : 0);
      return { keys: 1, liveBytes: bytes, historyBytes: bytes };
    });
  }

  /** Returns whether a write can be proposed without waiting and without reading its keys. */
  isOpenFor(worst: Growth): boolean {
    const quota = this.#quota();
    if (quota === undefined) return true;
    return (
      this.waitingBytes === 0 &&
      this.#hasCapacityFor(worst, quota) &&
      exceededBy(worst, this.#reserved, quota) === undefined
    );
  }

  /** Whether the quota has been removed, and no write is waiting or in flight. */
  get isUnused(): boolean {
    return this.waitingBytes === 0 && this.#reserved.keys === 0 && this.#quota() === undefined;
  }

  reserve(worst: Growth): void {
    this.#reserved = sumOf(this.#reserved, worst);
  }

  release(worst: Growth): void {
    this.#reserved = sumOf(this.#reserved, worst, -1);
    this.wake();
  }

  /** Makes the first waiting write check its conditions again. */
  wake(): void {
    this.#changed?.resolve();
    this.#changed = undefined;
  }

  /**
   * Waits behind the earlier writes until a write can be decided. Reserves `worst` and resolves with undefined if the
   * write is admitted. Otherwise resolves with the error for the client.
   */
  admit(write: Write, worst: Growth): Promise<RequestError | undefined> {
    const decided = this.#queueEnd.then(() => this.#decide(write, worst));
    this.#queueEnd = decided.catch(() => undefined);
    return decided;
  }

  async #decide(write: Write, worst: Growth): Promise<RequestError | undefined> {
    const node = this.#node;
    for (;;) {
      if (node.isEnded || write.call?.isAbandoned || node.clock.nowMs() >= write.deadlineMs)
        return new RequestError("tooManyRequests");
      const before = this.#quota();
      if (before === undefined) break;
      if (this.#hasCapacityFor(worst, before)) {
        if (exceededBy(worst, this.#reserved, before) === undefined) break;
        const growth = await this.#currentGrowthOf(write);
        const quota = this.#quota();
        if (quota?.usage !== before.usage || quota.rule !== before.rule) continue;
        const exceeded = exceededBy(growth, noGrowth, quota);
        if (exceeded !== undefined)
          return exceededError(exceeded, growth, quota, node.authorizer.users.isEnabled);
        // Otherwise the decision depends on what the proposals in flight really add.
        if (exceededBy(growth, this.#reserved, quota) === undefined) break;
      }
      this.#changed ??= Promise.withResolvers<void>();
      await this.#changed.promise;
    }
    this.reserve(worst);
    return undefined;
  }

  /** Returns undefined if the quota has been removed. */
  #quota(): Quota | undefined {
    const rule = this.#node.state.quotas.get(this.prefix);
    return rule && { rule, usage: this.#node.kv.usage.find(this.prefix)! };
  }

  /** Returns whether the usage is known, and the write may join the proposals in flight. One write always may. */
  #hasCapacityFor(worst: Growth, { rule, usage }: Quota): boolean {
    if (usage.counted === "nothing" || (usage.counted === "live" && rule.maxHistoryBytes > 0)) return false;
    const reserved = this.#reserved;
    return (
      reserved.keys === 0 ||
      quotaResources.every(
        ({ used, max }) => rule[max] === 0 || reserved[used] + worst[used] <= rule[max] * IN_FLIGHT_SHARE,
      )
    );
  }

  /** Returns what a write would add if it were applied now. The disk engine loads one value at a time. */
  async #currentGrowthOf({ operations, labelBytes }: Write): Promise<Growth> {
    const { kv } = this.#node;
    const growths = new Map<PutRequest, Growth>();
    for (const put of putsOf(operations)) {
      if (!put.key.startsWith(this.prefix)) continue;
      const record = await kv.changeAt(put.key, kv.currentRevision);
      const previous = record?.tombstone ? undefined : record;
      const bytes = putCost(put, labelBytes) + (put.ignoreValue ? (previous?.value.length ?? 0) : 0);
      const liveBytes = previous === undefined ? bytes : Math.max(0, bytes - costOf(previous));
      growths.set(put, { keys: previous === undefined ? 1 : 0, liveBytes, historyBytes: bytes });
    }
    return growthOf(operations, (put) => growths.get(put) ?? noGrowth);
  }
}

interface Quota {
  readonly rule: QuotaRule;
  readonly usage: PrefixUsage;
}

/** Returns the first resource whose limit `growth` would exceed. A write that adds nothing to a resource cannot. */
function exceededBy(growth: Growth, reserved: Growth, { rule, usage }: Quota): QuotaResource | undefined {
  return quotaResources.find(({ used, max }) => {
    const share = used === "liveBytes" && growth.keys === 0 ? UPDATE_SHARE : 1;
    return (
      rule[max] > 0 && growth[used] > 0 && usage[used] + reserved[used] + growth[used] > rule[max] * share
    );
  });
}

const units = { keys: "keys", bytes: "bytes", history: "bytes of history" } as const;

/**
 * With authentication, the error omits the usage and the growth. The writer may have no permission to read the prefix,
 * and the growth of a put with `ignore_value` reveals the size of the stored value.
 */
function exceededError(
  { name, used, max }: QuotaResource,
  growth: Growth,
  { rule, usage }: Quota,
  isAuthEnabled: boolean,
): RequestError {
  const limit = `at most ${rule[max]} ${units[name]}`;
  const detail = isAuthEnabled
    ? `may hold ${limit}`
    : `holds ${usage[used]} of ${limit}, and the write would add ${growth[used]}`;
  return new RequestError("quotaExceeded", `${quotedPrefix(rule.prefix)} ${detail}`);
}
