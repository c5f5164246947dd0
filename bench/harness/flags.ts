/** Parses and validates the command line of `npm run bench`. */

import { parseArgs } from "node:util";
import type { Engine } from "./server-under-test.ts";

/** The parsed options. */
export interface BenchFlags {
  /** Workloads to run. Undefined selects the default ones. */
  readonly only: readonly string[] | undefined;
  readonly hasBare: boolean;
  readonly hasGrowth: boolean;
  readonly clients: readonly number[] | undefined;
  readonly seconds: number;
  /** Number of uninterrupted runs per server and row. */
  readonly repeat: number;
  /** Number of groups of slices per row. */
  readonly groups: number;
  readonly warmUpSeconds: number;
  /** Number of keys that the workloads with small values access. */
  readonly keys: number;
  /** Numbers of keys in the `store` section. Empty if the section does not run. */
  readonly storeKeys: readonly number[];
  readonly against: string;
  /** Git revision to compare the working tree with, instead of etcd. */
  readonly revision: string | undefined;
  /** Flag of a second MetaStore server to compare the default one with, instead of etcd. */
  readonly baseFlag: string | undefined;
  readonly members: number | undefined;
  readonly to: "all" | "leader";
  /** Undefined selects each workload's default engines. */
  readonly engines: readonly Engine[] | undefined;
  readonly isTls: boolean;
  readonly isHuge: boolean;
  readonly isWritten: boolean;
  /** Whether to keep the saved results and measure only the missing rows. */
  readonly isResumed: boolean;
  /** Whether to only render the report from the saved results. */
  readonly isRendered: boolean;
}

/** Slow sections that run only if `--only` names them. `store` is also part of a full run. */
const OPTIONAL_SECTIONS = ["bare", "store", "growth"];
/** Options that change what is measured. A run without any of them is a full run. */
const RESTRICTING_OPTIONS = [
  "only",
  "clients",
  "keys",
  "compare",
  "compare-flag",
  "members",
  "to",
  "tls",
  "storage",
] as const;

export function readFlags(args: readonly string[]): BenchFlags {
  const { values } = parseArgs({
    args: [...args],
    options: {
      quick: { type: "boolean", default: false },
      only: { type: "string" },
      clients: { type: "string" },
      seconds: { type: "string" },
      repeat: { type: "string" },
      keys: { type: "string" },
      against: { type: "string", default: "etcd" },
      compare: { type: "string" },
      "compare-flag": { type: "string" },
      members: { type: "string" },
      to: { type: "string" },
      storage: { type: "string" },
      tls: { type: "boolean" },
      huge: { type: "boolean", default: false },
      write: { type: "boolean", default: false },
      resume: { type: "boolean", default: false },
      render: { type: "boolean", default: false },
    },
  });
  const named = values.only?.split(",");
  const restriction = RESTRICTING_OPTIONS.find((name) => values[name] !== undefined);
  if (values.write && restriction !== undefined)
    throw new Error(`--write cannot be combined with --${restriction}: the report comes from one full run`);
  const number = (text: string | undefined): number | undefined =>
    text === undefined ? undefined : numberOf(text);
  const hasStore = named?.includes("store") ?? restriction === undefined;
  const flags: BenchFlags = {
    only: named?.filter((name) => !OPTIONAL_SECTIONS.includes(name)),
    hasBare: named?.includes("bare") ?? false,
    hasGrowth: named?.includes("growth") ?? false,
    clients: values.clients?.split(",").map(numberOf),
    seconds: number(values.seconds) ?? (values.quick ? 0.5 : 2),
    repeat: number(values.repeat) ?? (values.quick ? 1 : 3),
    groups: number(values.repeat) ?? (values.quick ? 1 : 5),
    warmUpSeconds: values.quick ? 1 : 20,
    keys: number(values.keys) ?? 10_000,
    storeKeys: hasStore ? [0, number(values.keys) ?? (values.quick ? 20_000 : 1_000_000)] : [],
    against: values.against,
    revision: values.compare,
    baseFlag: values["compare-flag"],
    members: number(values.members) ?? (values.tls ? 1 : undefined),
    to: values.to === "leader" ? "leader" : "all",
    engines: values.storage === undefined ? undefined : enginesOf(values.storage),
    isTls: values.tls ?? false,
    isHuge: values.huge,
    isWritten: values.write,
    isResumed: values.resume,
    isRendered: values.render,
  };
  check(flags);
  return flags;
}

function check(flags: BenchFlags): void {
  const { revision, baseFlag, storeKeys, hasGrowth, hasBare, engines = [], members = 1 } = flags;
  if (revision !== undefined && baseFlag !== undefined)
    throw new Error("--compare cannot be combined with --compare-flag");
  if (revision !== undefined || baseFlag !== undefined) {
    const option = revision === undefined ? "--compare-flag" : "--compare";
    if (storeKeys.length > 0 || hasGrowth || hasBare)
      throw new Error(`${option} supports only workloads, not --only store, growth or bare`);
    if (engines.length > 1)
      throw new Error(`${option} needs a single engine: use --storage memory or --storage rocksdb`);
  }
  if (flags.isResumed && !flags.isWritten) throw new Error("--resume needs --write");
  if (flags.isTls && members > 1) throw new Error("--tls supports only a single member");
}

function enginesOf(text: string): readonly Engine[] {
  if (text === "both") return ["memory", "rocksdb"];
  if (text === "memory" || text === "rocksdb") return [text];
  throw new Error(`--storage must be memory, rocksdb or both, got ${text}`);
}

function numberOf(text: string): number {
  const value = Number(text);
  if (!(value > 0)) throw new Error(`expected a positive number, got ${text}`);
  return value;
}
