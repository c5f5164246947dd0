/** Parses and validates the command line of `npm run bench`. */

import { parseArgs } from "node:util";
import type { Engine } from "./server-under-test.ts";

/** The parsed options. */
export interface BenchFlags {
  readonly isQuick: boolean;
  /** Workloads to run. Undefined selects all. */
  readonly only: readonly string[] | undefined;
  readonly hasTable: boolean;
  readonly hasBare: boolean;
  readonly hasStore: boolean;
  readonly hasGrowth: boolean;
  readonly clients: readonly number[] | undefined;
  readonly seconds: number;
  readonly repeat: number;
  /** Number of keys that the workloads access. */
  readonly keys: number;
  /** Number of keys in the `store` section. */
  readonly storeKeys: number;
  readonly against: string;
  /** Git revision to compare the working tree with, instead of etcd. */
  readonly revision: string | undefined;
  readonly members: number | undefined;
  readonly to: "all" | "leader";
  readonly engines: readonly Engine[];
  readonly isTls: boolean;
  readonly rate: number | undefined;
  readonly isHuge: boolean;
  readonly isWritten: boolean;
}

/** Slow sections that run only if `--only` names them. `store` is also part of a full run. */
const OPTIONAL_SECTIONS = ["bare", "store", "growth"];
/** Options that restrict a run. A run without any of them is a full run. */
const RESTRICTING_OPTIONS = ["only", "quick", "clients", "keys", "compare", "members", "tls"] as const;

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
      members: { type: "string" },
      to: { type: "string", default: "all" },
      storage: { type: "string", default: "memory" },
      tls: { type: "boolean", default: false },
      rate: { type: "string" },
      huge: { type: "boolean", default: false },
      write: { type: "boolean", default: false },
    },
  });
  const named = values.only?.split(",");
  const workloads = named?.filter((name) => !OPTIONAL_SECTIONS.includes(name));
  const isFullRun = RESTRICTING_OPTIONS.every((name) => values[name] === undefined || values[name] === false);
  const number = (text: string | undefined): number | undefined =>
    text === undefined ? undefined : numberOf(text);
  const flags: BenchFlags = {
    isQuick: values.quick,
    only: workloads,
    hasTable: workloads === undefined || workloads.length > 0,
    hasBare: named?.includes("bare") ?? false,
    hasStore: named?.includes("store") ?? isFullRun,
    hasGrowth: named?.includes("growth") ?? false,
    clients: values.clients?.split(",").map(numberOf),
    seconds: number(values.seconds) ?? (values.quick ? 1 : 3),
    repeat: number(values.repeat) ?? (values.quick ? 1 : 5),
    keys: number(values.keys) ?? 10_000,
    storeKeys: number(values.keys) ?? 1_000_000,
    against: values.against,
    revision: values.compare,
    members: number(values.members),
    to: values.to === "leader" ? "leader" : "all",
    engines: enginesOf(values.storage),
    isTls: values.tls,
    rate: number(values.rate),
    isHuge: values.huge,
    isWritten: values.write,
  };
  check(flags);
  return flags;
}

function check({ revision, isWritten, isTls, members, hasStore, hasGrowth, engines }: BenchFlags): void {
  if (revision !== undefined) {
    if (isWritten)
      throw new Error("--compare cannot be combined with --write: the report does not compare revisions");
    if (hasStore || hasGrowth)
      throw new Error("--compare supports only workloads, not --only store or --only growth");
    if (engines.length > 1)
      throw new Error("--compare needs a single engine: use --storage memory or --storage rocksdb");
  }
  if (isTls && members !== undefined && members > 1) throw new Error("--tls supports only a single member");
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
