import { UsageError } from "../../../lib/errors.ts";
import type { Settings } from "../parse/settings.ts";

/** When members compare what they hold; the times are between two comparisons, 0: not at all. */
export interface CorruptionChecks {
  /** A member that starts compares itself with the others before it serves. */
  readonly isAtStart: boolean;
  /** All that they hold now. */
  readonly contentMs: number;
  /** What the last compaction has left. */
  readonly compactionMs: number;
}

const servedGates = ["CompactHashCheck", "InitialCorruptCheck"];
/** etcd's gates (etcd flags.md). All but the served ones switch what does not exist here, or is always so. */
const featureGates = [
  ...servedGates,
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

/** Throws UsageError for a gate that etcd does not know either. */
export function corruptionChecksOf(settings: Settings, warnings: string[]): CorruptionChecks {
  const gates = new Map(settings.list("feature-gates").map(readGate));
  for (const name of gates.keys()) {
    if (!servedGates.includes(name)) warnings.push(`--feature-gates: ${name} switches nothing here`);
  }
  const compactionMs = settings.durationMs("compact-hash-check-time");
  if (compactionMs === 0) throw new UsageError("--compact-hash-check-time has to be more than 0", "write 1m");
  return {
    isAtStart: gates.get("InitialCorruptCheck") === true,
    contentMs: settings.durationMs("corrupt-check-time"),
    compactionMs: gates.get("CompactHashCheck") === true ? compactionMs : 0,
  };
}

function readGate(text: string): [name: string, isOn: boolean] {
  const [, name = "", value = ""] = /^(\w+)=(true|false)$/.exec(text) ?? [];
  if (value === "") {
    throw new UsageError(
      `--feature-gates: ${JSON.stringify(text)} is no gate`,
      "write Name=true or Name=false",
    );
  }
  if (!featureGates.includes(name)) {
    throw new UsageError(
      `--feature-gates: unrecognized feature gate: ${name}`,
      `known are ${featureGates.join(", ")}`,
    );
  }
  return [name, value === "true"];
}
