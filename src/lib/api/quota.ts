/** What the server, the CLI and the web console share about quotas per prefix. */

import { formatSize } from "../text/format.ts";

/** The resources that a quota can limit, with the names of their fields and of their flags in `metastore quota set`. */
export const quotaResources = [
  { name: "keys", used: "keys", max: "maxKeys", flag: "--max-keys" },
  { name: "bytes", used: "liveBytes", max: "maxLiveBytes", flag: "--max-bytes" },
  { name: "history", used: "historyBytes", max: "maxHistoryBytes", flag: "--max-history" },
] as const;
export type QuotaResource = (typeof quotaResources)[number];

/** The used share of a limit from which `doctor` and the console warn. */
export const quotaWarningRatio = 0.8;

/** Returns a prefix, given as one character per byte, as printable ASCII. Other bytes become `\xNN`, as in the CLI. */
export function prefixText(prefix: string): string {
  return prefix.replace(/[^ -[\]-~]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).padStart(2, "0")}`);
}

export function quotedPrefix(prefix: string): string {
  return `"${prefixText(prefix)}"`;
}

export function amountText({ name }: QuotaResource, amount: number): string {
  return name === "keys" ? String(amount) : formatSize(amount);
}

/** Returns a text such as "80 of 100 (80%)". `used` is undefined while it is being counted, and `max` without a limit. */
export function usageText(
  resource: QuotaResource,
  used: number | undefined,
  max: number | undefined,
): string {
  const limit = max === undefined ? undefined : amountText(resource, max);
  if (used === undefined) return limit === undefined ? "counting" : `counting, limit ${limit}`;
  const amount = amountText(resource, used);
  return max === undefined ? amount : `${amount} of ${limit} (${Math.floor((100 * used) / max)}%)`;
}

/** A quota in the REST API. The usage is absent while it is being counted, and so is a limit that does not apply. */
export type JsonQuota = {
  readonly prefix?: string | undefined;
  readonly prefixB64?: string | undefined;
  readonly counting: boolean;
} & { readonly [Field in QuotaResource["used" | "max"]]?: number | undefined };
