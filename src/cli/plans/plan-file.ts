/**
 * Keeps a confirmed plan on disk until it is complete, so that `resume` can finish it even after SIGKILL. The file
 * has one JSON document per line: the header, the steps, and then the entries of the journal. It contains values,
 * so only its owner can read it.
 */

import {
  closeSync,
  createReadStream,
  fstatSync,
  fsyncSync,
  openSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { ClusterPoint, WriteLabel } from "../../history/index.ts";
import { UsageError } from "../../lib/errors.ts";
import { LaterFormatError } from "../../lib/later-format.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { upgradePlan } from "../../migrations/tools/plan.ts";
import { Journal, type JournalEntry, Plan } from "../../plan/index.ts";
import type { Effect } from "../../undo/index.ts";
import { CommandError, exitCode } from "../framework/errors/exit-codes.ts";
import { createPrivateDirectory, stateDirectory } from "../framework/state-directory.ts";
import type { SpillFile } from "./spill-file.ts";

/** The number of the layout of the header, the steps and the journal. In every format, the header has it in the field `format`. */
export const PLAN_FORMAT = 4;
const FORMAT = `metastore plan ${PLAN_FORMAT}`;
const fileName = /^metastore-\w+-[0-9a-f]+\.plan$/;
/** The steps are written in chunks of about this many characters. */
const CHUNK_LENGTH = 65_536;

/** The commands whose plans restore an earlier state. */
export const undoCommands: readonly string[] = ["undo", "rollback"];

/** A caveat as the user has read it. The file has only that, so a new kind of caveat needs no new format. */
export interface PrintedCaveat {
  readonly effect: Effect;
  readonly lines: readonly string[];
}

/** What a command says about its plan. */
export interface PlanPurpose extends WriteLabel {
  /** The name of the command, such as "undo". */
  readonly command: string;
  /** The namespace of the context, or "". */
  readonly namespace: string;
  /** The parts of the report that only the original command can derive. */
  readonly caveats?: readonly PrintedCaveat[] | undefined;
  readonly overwriteCommand?: string | undefined;
}

interface Header extends Omit<PlanPurpose, "caveats">, ClusterPoint {
  readonly format: typeof FORMAT;
  readonly time: string;
  readonly length: number;
  readonly unchanged: number;
  /** The lines of all caveats, and whether one of them makes the undo incomplete. */
  readonly warnings?: readonly string[] | undefined;
  readonly leavesOutRelated: boolean;
  readonly controllerManager: Plan["controllerManager"];
}

/** Names the process that writes the plan. The ID is 0 once that process has stopped. */
interface Owner {
  readonly pid: number;
}

/** The open file of a plan. It receives every further entry of the journal. */
export class PlanFile {
  readonly path: string;
  /** True if this process has made the plan, and false if it resumes it. */
  readonly isNew: boolean;
  #descriptor: number;

  private constructor(path: string, descriptor: number, isNew: boolean) {
    this.isNew = isNew;
    this.path = path;
    this.#descriptor = descriptor;
  }

  /**
   * Saves a plan in the user's state directory or, if that is not writable, in the temporary directory. If neither is, as in a
   * read-only container, a small plan is not saved and the result is undefined. Making such a plan again takes little time.
   */
  static create(journal: Journal, purpose: PlanPurpose, { isOnDisk }: SpillFile): PlanFile | undefined {
    const name = `metastore-${purpose.command}-${secretBytes(6).toString("hex")}.plan`;
    let failure: unknown;
    for (const directory of planDirectories()) {
      let file: PlanFile | undefined;
      try {
        createPrivateDirectory(directory);
        const path = join(directory, name);
        file = new PlanFile(path, openSync(path, "ax", 0o600), true);
        file.#save(journal.plan, purpose);
        return file.#follow(journal);
      } catch (error) {
        failure ??= error;
        file?.remove();
      }
    }
    if (isOnDisk) throw storageError(failure);
    return undefined;
  }

  /**
   * Reads a saved plan and its journal.
   * @throws UsageError if the file is missing, incomplete, not a plan, or owned by another user.
   */
  static async load(path: string, spillFile: SpillFile) {
    const lines = linesOf(path);
    const header = await headerOf(path, lines);
    const { clusterId, timelineId, revision } = header;
    const plan = new Plan(spillFile, { clusterId, timelineId, revision });
    plan.counts.unchanged = header.unchanged;
    plan.isUndo = undoCommands.includes(header.command);
    plan.controllerManager = header.controllerManager;
    while (plan.length < header.length) {
      const step = parse((await lines.next()).value);
      if (step === undefined) {
        const hint = "nothing was written from it; delete the file, and run the command again";
        throw new UsageError(`the plan ${path} is incomplete`, hint);
      }
      plan.addStep(step);
    }
    const journal = new Journal(plan);
    let pid = 0;
    for await (const line of lines) {
      // A line that was cut off had no effect, because each line is written before the next request.
      const entry: JournalEntry | Owner | undefined = parse(line);
      if (entry !== undefined && "pid" in entry) ({ pid } = entry);
      else if (entry !== undefined) journal.record(entry);
    }
    const open = (): PlanFile => new PlanFile(path, openSync(path, "a"), false).#follow(journal);
    const caveats: PrintedCaveat[] = [
      { effect: header.leavesOutRelated ? "incomplete" : "note", lines: header.warnings ?? [] },
    ];
    return { header, journal, caveats, ownerPid: isRunning(pid) ? pid : undefined, open };
  }

  /** Closes the file and keeps it for `resume`. */
  close(): void {
    if (this.#descriptor < 0) return;
    try {
      this.#append({ pid: 0 });
    } catch {
      // `resume` also notices that this process has exited.
    }
    closeSync(this.#descriptor);
    this.#descriptor = -1;
  }

  remove(): void {
    this.close();
    rmSync(this.path, { force: true });
  }

  #save(plan: Plan, { caveats, overwriteCommand, ...purpose }: PlanPurpose): void {
    const { length, base, counts } = plan;
    const time = new Date().toISOString();
    const header: Header = {
      format: FORMAT,
      ...purpose,
      warnings: caveats?.flatMap(({ lines }) => lines),
      overwriteCommand,
      ...base,
      time,
      length,
      unchanged: counts.unchanged,
      leavesOutRelated: caveats?.some(({ effect }) => effect === "incomplete") ?? false,
      controllerManager: plan.controllerManager,
    };
    let chunk = JSON.stringify(header);
    for (const { index: _, ...step } of plan) {
      chunk += `\n${JSON.stringify(step)}`;
      if (chunk.length < CHUNK_LENGTH) continue;
      writeFileSync(this.#descriptor, chunk);
      chunk = "";
    }
    writeFileSync(this.#descriptor, chunk);
    // With etcd, the file is the only copy of the values to restore after a compaction.
    fsyncSync(this.#descriptor);
  }

  #follow(journal: Journal): this {
    this.#append({ pid: process.pid });
    journal.onEntry = (entry) => this.#append(entry);
    return this;
  }

  /** Starts with the line break, so that a line that was cut off does not spoil the next one. */
  #append(entry: JournalEntry | Owner): void {
    try {
      writeFileSync(this.#descriptor, `\n${JSON.stringify(entry)}`);
    } catch (error) {
      throw storageError(error);
    }
  }
}

/**
 * Returns the saved plans of this user, oldest first.
 * @param onLaterFormat - Called for each plan that needs a later release.
 */
export async function listPlans(
  onLaterFormat: (error: LaterFormatError) => void,
): Promise<(Header & { readonly path: string })[]> {
  const plans = [];
  for (const path of planPaths()) {
    const lines = linesOf(path);
    const header = await headerOf(path, lines).catch((error: unknown) => {
      if (error instanceof LaterFormatError) onLaterFormat(error);
    });
    await lines.return();
    if (header !== undefined) plans.push({ ...header, path });
  }
  return plans.sort((left, right) => left.time.localeCompare(right.time));
}

/** Returns the paths of the plans in this user's directories, including those that cannot be resumed. */
export function planPaths(): string[] {
  return planDirectories().flatMap((directory) =>
    namesIn(directory)
      .filter((name) => fileName.test(name))
      .map((name) => join(directory, name)),
  );
}

function planDirectories(): string[] {
  const state = stateDirectory(process.env);
  return state === undefined ? [tmpdir()] : [join(state, "plans"), tmpdir()];
}

function namesIn(directory: string): string[] {
  try {
    return readdirSync(directory);
  } catch {
    return [];
  }
}

async function* linesOf(path: string): AsyncGenerator<string, void> {
  const fd = openSync(path, "r");
  const input = createReadStream(path, { fd });
  try {
    // Anyone can put a file into the temporary directory.
    const { uid } = fstatSync(fd);
    if (uid !== (process.getuid?.() ?? uid)) throw new Error("it belongs to another user");
    yield* upgradePlan(createInterface({ input, crlfDelay: Number.POSITIVE_INFINITY }));
  } finally {
    input.destroy();
  }
}

async function headerOf(path: string, lines: AsyncGenerator<string, void>): Promise<Header> {
  const hint = `"${commandText("resume")}" lists the saved plans; a plan is deleted when it is complete`;
  const first = await lines.next().catch((error: Error) => {
    throw new UsageError(`cannot read the plan ${path}: ${error.message}`, hint);
  });
  const header = parse(first.value);
  if (header?.format === FORMAT) return header;
  const found = Number(/^metastore plan (\d+)$/.exec(String(header?.format))?.[1]);
  if (found > PLAN_FORMAT) throw new LaterFormatError(path, { kind: "plan", found, known: PLAN_FORMAT });
  throw new UsageError(`${path} is not a plan that this version of MetaStore can read`, hint);
}

function parse(line: unknown) {
  try {
    return JSON.parse(String(line));
  } catch {
    return undefined;
  }
}

function isRunning(pid: number): boolean {
  try {
    return pid !== 0 && pid !== process.pid && process.kill(pid, 0);
  } catch {
    return false;
  }
}

function storageError(cause: unknown): CommandError {
  const hint = "set XDG_STATE_HOME to a writable directory with enough free space";
  return new CommandError(
    "ERROR",
    exitCode.runtime,
    `cannot save the plan: ${(cause as Error).message}`,
    hint,
  );
}
