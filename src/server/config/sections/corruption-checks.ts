/**
 * Reads the flags and feature gates that enable corruption checks, in which members compare hashes of their
 * data.
 */

import { UsageError } from "../../../lib/errors.ts";
import type { Settings } from "../parse/settings.ts";
import { parseBoolean } from "../parse/values.ts";

/**
 * Settings for the corruption checks, in which members compare hashes of their data. An interval of 0
 * disables the corresponding check.
 */
export interface CorruptionChecks {
  /**
   * Whether a starting member compares a hash of its data with the hashes of its peers before it serves
   * clients.
   */
  readonly isAtStart: boolean;
  /** Interval between the corruption checks that hash the whole store, in milliseconds. */
  readonly contentMs: number;
  /**
   * Interval between the corruption checks that compare the hashes that members computed during their latest
   * compaction, in milliseconds.
   */
  readonly compactionMs: number;
}

const supportedGates = ["CompactHashCheck", "InitialCorruptCheck"];
/**
 * The names that etcd accepts in --feature-gates. MetaStore accepts them all, but implements only CompactHashCheck
 * and InitialCorruptCheck. The gate AllAlpha turns on both, unless they are set individually.
 */
const featureGates = [
  ...supportedGates,
  "FastLeaseKeepAlive",
  "LeaseCheckpoint",
  "LeaseCheckpointPersist",
  "PriorityRequest",
  "SetMemberLocalAddr",
  "StopGRPCServiceOnDefrag",
  "TxnModeWriteWithSharedBuffer",
  "AllAlpha",
  "AllBeta",
];

/**
 * Reads the corruption check settings. Throws UsageError for a feature gate that etcd does not know either.
 */
export function corruptionChecksOf(settings: Settings, warnings: string[]): CorruptionChecks {
  const gates = new Map(settings.list("feature-gates").map(readGate));
  for (const name of gates.keys()) {
    if (!supportedGates.includes(name) && name !== "AllAlpha")
      warnings.push(`--feature-gates: ${name} has no effect in MetaStore`);
  }
  const compactionMs = settings.durationMs("compact-hash-check-time");
  if (compactionMs === 0)
    throw new UsageError("--compact-hash-check-time must be greater than 0", "Use a duration such as 1m.");
  const isOn = (name: string): boolean => gates.get(name) ?? gates.get("AllAlpha") ?? false;
  return {
    isAtStart: isOn("InitialCorruptCheck"),
    contentMs: settings.durationMs("corrupt-check-time"),
    compactionMs: isOn("CompactHashCheck") ? compactionMs : 0,
  };
}

function readGate(text: string): [name: string, isOn: boolean] {
  const [, name = "", value = ""] = /^(\w+)\s*=\s*(true|false|[tf10])$/i.exec(text) ?? [];
  if (value === "") {
    throw new UsageError(
      `--feature-gates: ${JSON.stringify(text)} is malformed`,
      "Use Name=true or Name=false.",
    );
  }
  if (!featureGates.includes(name)) {
    throw new UsageError(
      `--feature-gates: unrecognized feature gate: ${name}`,
      `Known feature gates: ${featureGates.join(", ")}.`,
    );
  }
  return [name, parseBoolean({ text: value, source: "--feature-gates" })];
}
