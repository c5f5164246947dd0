/**
 * The part of the replicated state that holds the quotas per prefix. Only the rules are replicated. Each member counts
 * the usage (mvcc/quota/prefix-usage.ts) and enforces the rules (node/quotas/) for itself.
 */

import type { QuotaRule, QuotaRules } from "../../codec/index.ts";
import { quotedPrefix } from "../../lib/api/quota.ts";
import { type ByteString, compare, EMPTY } from "../../lib/bytes.ts";
import { DecodeError, RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import type { UsageCounter } from "../mvcc/index.ts";

/** Throws RequestError `quotaInvalid` unless the rule can be stored. */
export function assertValidQuota({ prefix, maxKeys, maxLiveBytes, maxHistoryBytes }: QuotaRule): void {
  if (prefix === EMPTY || prefix.length > limits.quotaPrefixBytesMax)
    throw new RequestError("quotaInvalid", `the prefix must have 1 to ${limits.quotaPrefixBytesMax} bytes`);
  if (maxKeys + maxLiveBytes + maxHistoryBytes === 0)
    throw new RequestError("quotaInvalid", "it must limit the keys, the bytes or the history");
}

/** Throws DecodeError if no sequence of commands can have produced these rules of a snapshot or a backup. */
export function assertStorableQuotas({ rules }: QuotaRules): void {
  const quotas = new Quotas({ track() {} });
  try {
    for (const rule of rules) quotas.set(rule);
  } catch (error) {
    throw new DecodeError(`the stored quotas are corrupt: ${(error as Error).message}`);
  }
}

/** The rules by prefix. No prefix starts with another, so a key has at most one rule. */
export class Quotas {
  readonly #usage: Pick<UsageCounter, "track">;
  #rules = new Map<ByteString, QuotaRule>();
  #stored: QuotaRules | undefined;

  constructor(usage: Pick<UsageCounter, "track">) {
    this.#usage = usage;
  }

  /** The rules in ascending order of prefix, or undefined if there are none. Each change creates a new object. */
  get stored(): QuotaRules | undefined {
    return this.#stored;
  }

  get(prefix: ByteString): QuotaRule | undefined {
    return this.#rules.get(prefix);
  }

  /** Adds or replaces a rule, and returns the replaced one. Throws RequestError if the rule is not allowed. */
  set(rule: QuotaRule): QuotaRule | undefined {
    assertValidQuota(rule);
    const previous = this.#rules.get(rule.prefix);
    if (previous === undefined) {
      for (const { prefix } of this.#stored?.rules ?? [])
        if (prefix.startsWith(rule.prefix) || rule.prefix.startsWith(prefix))
          throw new RequestError("quotaOverlap", `${quotedPrefix(prefix)} already has a quota`);
      if (this.#rules.size >= limits.quotasMax) throw new RequestError("quotasTooMany");
    }
    this.#rules.set(rule.prefix, rule);
    this.#changed();
    return previous;
  }

  /** Removes a rule and returns it. Throws RequestError `quotaNotFound` if the prefix has none. */
  remove(prefix: ByteString): QuotaRule {
    const previous = this.#rules.get(prefix);
    if (previous === undefined) throw new RequestError("quotaNotFound");
    this.#rules.delete(prefix);
    this.#changed();
    return previous;
  }

  /** Replaces the rules with those of a snapshot. All usage must then be counted again. */
  restore(stored: QuotaRules | undefined): void {
    this.#usage.track([]);
    this.#rules = new Map(stored?.rules.map((rule) => [rule.prefix, rule]));
    this.#changed();
  }

  #changed(): void {
    const rules = [...this.#rules.values()].sort((left, right) => compare(left.prefix, right.prefix));
    this.#stored = rules.length === 0 ? undefined : { rules };
    this.#usage.track(rules.map(({ prefix }) => prefix));
  }
}
