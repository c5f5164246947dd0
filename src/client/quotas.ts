/** The client for MetaStore's Quota service, which limits what may be stored under a prefix. */

import type { QuotaRule } from "../codec/index.ts";
import { toBytes } from "../lib/bytes.ts";
import { MetaStoreError } from "./errors.ts";
import { type Bytes, type KeyRange, toPrefixBytes } from "./kv/key.ts";
import { type CallOptions, callOptionKinds } from "./options.ts";
import { methods, type UnaryMethod } from "./transport/methods.ts";
import type { UnaryCaller } from "./transport/unary-caller.ts";
import { checkArgument, checkOptions, kinds } from "./validate.ts";

/**
 * The limits of a prefix. A limit that is left out does not apply. A version of a key counts as the size of its key,
 * value and note, plus 256 bytes.
 */
export interface QuotaLimits {
  /** The maximum number of keys. */
  readonly maxKeys?: number | undefined;
  /** The maximum size of the keys' current versions, in bytes. */
  readonly maxLiveBytes?: number | undefined;
  /** The maximum size of all versions that were put since the last compaction, in bytes. */
  readonly maxHistoryBytes?: number | undefined;
}

/** What a prefix holds, in the units of {@link QuotaLimits}. */
export interface QuotaUsage {
  /** The number of keys. */
  readonly keys: number;
  /** The size of the keys' current versions, in bytes. */
  readonly liveBytes: number;
  /** The size of all versions that were put since the last compaction, in bytes. */
  readonly historyBytes: number;
}

/** The quota of one prefix. */
export interface Quota extends QuotaLimits {
  /** The prefix. The client's namespace does not apply to it. */
  readonly prefix: Buffer;
  /** The usage, or undefined while the member is still counting it. */
  readonly usage: QuotaUsage | undefined;
}

/** The result of {@link QuotaClient.list}. */
export interface QuotaList {
  /** The quotas, sorted by prefix. */
  readonly quotas: readonly Quota[];
  /** False if the member does not compact the history automatically, so that only an operator frees it. */
  readonly isCompactionAutomatic: boolean;
}

const limitKinds = { maxKeys: kinds.count, maxLiveBytes: kinds.count, maxHistoryBytes: kinds.count };

/**
 * Manages the quotas per prefix. Available as {@link MetaStoreClient.quotas}. A write that would exceed a quota
 * fails with `etcdCode` `"quotaExceeded"`, and changes nothing.
 *
 * Every method rejects with the code `"UNIMPLEMENTED"` if the server is etcd, and with a
 * `TypeError` if an argument has the wrong type or an option is unknown.
 *
 * @experimental
 */
export class QuotaClient {
  readonly #caller: UnaryCaller;

  /** @internal Creates the client for the Quota service. Applications use `client.quotas` instead. */
  constructor(caller: UnaryCaller) {
    this.#caller = caller;
  }

  /**
   * Sets the quota of a prefix, replacing all of its earlier limits. This requires the root role.
   *
   * @param prefix - The prefix. It must not overlap another prefix that has a quota.
   * @param limits - At least one limit. It may be below the current usage, and no keys are deleted.
   * @param options - Timeout and cancellation.
   * @returns The limits that were replaced, or undefined if the prefix had no quota.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"quotaOverlap"`.
   *
   * @example
   * ```ts
   * await client.quotas.set("team-a/", { maxKeys: 100_000, maxHistoryBytes: 400_000_000 });
   * ```
   */
  async set(
    prefix: Bytes | KeyRange,
    limits: QuotaLimits,
    options: CallOptions = {},
  ): Promise<QuotaLimits | undefined> {
    checkArgument("quotas.set", "the limits", limits, kinds.object);
    checkOptions("quotas.set", limits, limitKinds);
    checkOptions("quotas.set", options, callOptionKinds);
    const { maxKeys = 0, maxLiveBytes = 0, maxHistoryBytes = 0 } = limits;
    const rule = { prefix: toPrefixBytes("quotas.set", prefix), maxKeys, maxLiveBytes, maxHistoryBytes };
    const { previous } = await this.#call(methods.quotaSet, rule, options);
    return previous && limitsOf(previous);
  }

  /**
   * Removes the quota of a prefix. This requires the root role.
   *
   * @param prefix - The prefix, exactly as it was set.
   * @param options - Timeout and cancellation.
   * @throws {@link MetaStoreError} if the call fails, for example with `etcdCode` `"quotaNotFound"`.
   */
  async remove(prefix: Bytes | KeyRange, options: CallOptions = {}): Promise<void> {
    checkOptions("quotas.remove", options, callOptionKinds);
    await this.#call(methods.quotaRemove, { prefix: toPrefixBytes("quotas.remove", prefix) }, options);
  }

  /**
   * Lists the quotas of the prefixes under which the caller may read every key.
   *
   * @param options - Timeout and cancellation.
   * @returns The quotas with their usage.
   * @throws {@link MetaStoreError} if the call fails.
   */
  async list(options: CallOptions = {}): Promise<QuotaList> {
    checkOptions("quotas.list", options, callOptionKinds);
    const { quotas, isCompactionAutomatic } = await this.#call(methods.quotaList, {}, options);
    return {
      quotas: quotas.map(({ rule, isCounting, keys, liveBytes, historyBytes }) => ({
        prefix: toBytes(rule.prefix),
        ...limitsOf(rule),
        usage: isCounting ? undefined : { keys, liveBytes, historyBytes },
      })),
      isCompactionAutomatic,
    };
  }

  async #call<Request, Response>(
    method: UnaryMethod<Request, Response>,
    request: Request,
    options: CallOptions,
  ): Promise<Response> {
    try {
      return await this.#caller.callWithRetries(method, request, options);
    } catch (error) {
      if (!(error instanceof MetaStoreError) || error.code !== "UNIMPLEMENTED") throw error;
      const message = `${error.endpoint} does not support quotas per prefix, because it is etcd`;
      throw error.with({ message, cause: error });
    }
  }
}

function limitsOf({ maxKeys, maxLiveBytes, maxHistoryBytes }: QuotaRule): QuotaLimits {
  return {
    maxKeys: maxKeys || undefined,
    maxLiveBytes: maxLiveBytes || undefined,
    maxHistoryBytes: maxHistoryBytes || undefined,
  };
}
