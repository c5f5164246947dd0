/** The raw results of a benchmark run, and the file that stores them. */

import { spawnSync } from "node:child_process";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus, totalmem } from "node:os";
import { isDeepStrictEqual } from "node:util";
import { repositoryRoot, versionOf } from "../../test/support/harness/index.ts";
import type { ComparisonSettings, Result } from "../harness/comparison.ts";
import { titleOf } from "../harness/plan.ts";
import { chartMemoryLimitBytes } from "../harness/production.ts";
import type { StoreResult } from "../harness/store.ts";

/** When and where a run took place, and what it measured. */
export interface Host {
  readonly date: string;
  readonly commit: string;
  readonly cores: number;
  readonly machine: string;
  readonly versions: string;
}

/** The circumstances and the plan of a run. */
export interface Conditions extends Host {
  readonly seconds: number;
  readonly repeat: number;
  readonly groups: number;
  readonly warmUpSeconds: number;
  /** The memory limit of each member of the production cluster. */
  readonly memoryLimitMib: number;
  /** Titles of all planned outcomes, in the order of the report. */
  readonly planned: readonly string[];
}

export type Outcome = Result | StoreResult;

export interface Run {
  readonly conditions: Conditions;
  readonly outcomes: readonly Outcome[];
}

export const titleOfStore = (keys: number): string =>
  keys === 0 ? "empty store" : `${keys.toLocaleString("en-US")} keys`;

export const titleOfOutcome = (outcome: Outcome): string =>
  "point" in outcome ? titleOf(outcome.point) : titleOfStore(outcome.keys);

/** Returns what a command prints, or an empty string if the command cannot run. */
const outputOf = (command: string, ...args: string[]): string =>
  spawnSync(command, args, { cwd: repositoryRoot, encoding: "utf8" }).stdout?.trim() ?? "";

export function hostOf(folder: string, etcdProgram: string | undefined): Host {
  const commit = outputOf("git", "rev-parse", "--short", "HEAD") || "unknown";
  const isModified = outputOf("git", "status", "--porcelain", "src") !== "";
  const fileSystem = outputOf("df", "--output=fstype", folder).split("\n").at(-1);
  const etcd =
    etcdProgram === undefined ? [] : [versionOf(etcdProgram, "--version").replace("Version: ", "")];
  return {
    date: new Date().toISOString().slice(0, 10),
    commit: isModified ? `${commit} plus uncommitted changes` : commit,
    cores: availableParallelism(),
    machine: `${cpus()[0]?.model.trim().replaceAll("(R)", "")}, ${Math.round(totalmem() / 2 ** 30)} GiB, ${process.platform}, data on ${fileSystem}`,
    versions: [...etcd, `Node ${process.version}`].join(", "),
  };
}

export function conditionsOf(
  { seconds, repeat, groups, warmUpSeconds, generator, folder }: ComparisonSettings,
  etcdProgram: string | undefined,
  planned: readonly string[],
): Conditions {
  const host = hostOf(folder, etcdProgram);
  return {
    ...host,
    versions: `${host.versions}, ${generator.title}`,
    seconds,
    repeat,
    groups,
    warmUpSeconds,
    memoryLimitMib: chartMemoryLimitBytes() / 2 ** 20,
    planned,
  };
}

/** Significant digits of a saved number that is not an integer. */
const DIGITS = 5;

/** A JSON Lines file with the conditions on the first line and one outcome on each further line. */
export class ResultsFile {
  readonly #path: string;

  constructor(path: string) {
    this.#path = path;
  }

  /** Discards the previous run and starts a new one. */
  start(conditions: Conditions): void {
    writeFileSync(this.#path, `${JSON.stringify(conditions)}\n`);
  }

  append(outcome: Outcome): void {
    const round = (_key: string, value: unknown): unknown =>
      typeof value === "number" && !Number.isInteger(value) ? Number(value.toPrecision(DIGITS)) : value;
    appendFileSync(this.#path, `${JSON.stringify(outcome, round)}\n`);
  }

  read(): Run {
    const lines = readFileSync(this.#path, "utf8").trimEnd().split("\n");
    const [conditions, ...outcomes] = lines.map((line): unknown => JSON.parse(line));
    return { conditions, outcomes } as Run;
  }

  /**
   * Returns the outcomes that an interrupted run has saved.
   *
   * @throws Error if that run's conditions differ in anything but the date.
   */
  resume(conditions: Conditions): Outcome[] {
    const saved = this.read();
    const changed = (Object.keys(conditions) as (keyof Conditions)[]).filter(
      (key) => key !== "date" && !isDeepStrictEqual(conditions[key], saved.conditions[key]),
    );
    if (changed.length > 0)
      throw new Error(`cannot resume: the saved run differs in ${changed.join(", ")}; omit --resume`);
    return [...saved.outcomes];
  }
}
