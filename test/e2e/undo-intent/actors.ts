/** The people and programs that write. Each tells the ledger which changes belong to its task. Only a story repeats a value. */

import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Namespace, op, prefix, type RequestOp } from "../../../src/client/index.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { until } from "../../support/harness/polling.ts";
import type { Program } from "../../support/harness/program.ts";
import { pick } from "../undo/scenario.ts";
import type { Task, Value } from "./ledger.ts";
import type { Site } from "./site.ts";

/** A task in progress. A story interleaves the steps of its jobs, so their order does not depend on timing. */
export interface Job {
  readonly task: Task;
  /** Changes one or more of the keys under a folder. */
  step(folder: string): Promise<void>;
  finish?(): Promise<void>;
}

/** The keys that programs rewrite all the time and that a person may edit, with their authors. */
export const editedRoutineKeys = { "status/monitor": "monitor", "status/counter": "deploy" };
/** Nobody edits the scheduler's heartbeat. That could join two pieces of the scheduler's work, which is a documented limit. */
const routineKeys = { "status/heartbeat": "scheduler", ...editedRoutineKeys };
/** The names of the keys in a folder. There are few, so that tasks often meet on a key. */
const names = ["0", "1", "2", "3"];
const LEASE_SECONDS = 86_400;

export type Edit = readonly [key: string, value: Value, lease?: bigint];

export class Actors {
  readonly #site: Site;
  readonly #prng: Prng;

  constructor(site: Site, prng: Prng) {
    this.#site = site;
    this.#prng = prng;
  }

  /** Creates all but one of the keys of each folder. */
  async install(...folders: string[]): Promise<void> {
    const keys = folders.flatMap((folder) => names.slice(1).map((name) => folder + name));
    await this.put({ kind: "plain", author: "installer", note: `install ${folders[0]}` }, ...keys);
  }

  async beat(): Promise<void> {
    for (const [key, author] of Object.entries(routineKeys)) await this.put({ kind: "routine", author }, key);
  }

  /** Makes so many routine writes that anybody would recognize them as such. */
  async warmUp(): Promise<void> {
    for (let count = 0; count < 15; count++) await this.beat();
  }

  put(task: Task, ...keys: string[]): Promise<void> {
    return this.#commit(
      task,
      keys.map((key) => [key, this.#newValue()]),
    );
  }

  /** Makes the edits in one transaction, or one after another. A function returns the task of each key. */
  async write(
    task: Task | ((key: string) => Task),
    edits: readonly Edit[],
    { isAtomic = false } = {},
  ): Promise<void> {
    const taskOf = typeof task === "function" ? task : () => task;
    const { author, note } = taskOf(edits[0]![0]);
    for (const part of isAtomic ? [edits] : edits.map((edit) => [edit]))
      await this.#site.clientOf(author).txn({ then: part.map(requestOf) }, { note });
    await this.#site.ledger.claim(taskOf);
  }

  /** Deletes a folder with one request, as `etcdctl del --prefix` does. */
  async deleteRange(task: Task, folder: string): Promise<void> {
    await this.#site.clientOf(task.author).delete(prefix(folder));
    await this.#site.ledger.claim(() => task);
  }

  /** Writes keys with a new lease that outlives the seed, and returns that lease. */
  async register(author: string, ...keys: string[]): Promise<bigint> {
    const { id } = await this.#site.clientOf(author).leases.grant(LEASE_SECONDS);
    await this.write(
      { kind: "lease", author },
      keys.map((key) => [key, this.#newValue(), id]),
    );
    return id;
  }

  async revoke(author: string, lease: bigint): Promise<void> {
    await this.#site.clientOf(author).leases.revoke(lease);
    await this.#site.ledger.claim(() => ({ kind: "lease", author }));
  }

  /** Starts a job of a random kind for which the product prints or returns an ID. */
  job(author: string, note?: string): Promise<Job> | Job {
    const kind = this.#site.isEtcd
      ? "batch"
      : pick(this.#prng, ["batch", "script", "program", "program"] as const);
    return this[kind](author, note);
  }

  /** Starts a client that knows nothing of operations. Without a note, it sends what etcd's clients send. */
  plain(author: string, note?: string): Job {
    const task: Task = { kind: "plain", author, note };
    return { task, step: (folder) => this.#commit(task, this.#drawEdits(folder)) };
  }

  async program(author: string, note?: string): Promise<Job> {
    const scope = await this.#site.clientOf(author).operation(note === undefined ? {} : { note });
    const task: Task = { kind: "program", author, note, id: scope.id };
    return { task, step: (folder) => this.#commit(task, this.#drawEdits(folder), scope) };
  }

  async script(author: string, note?: string): Promise<Job> {
    const program = this.#site.spawn(author, ["operation"]);
    await this.#finish(program);
    const id = program.stdout.trim();
    return this.commandsIn(id, { kind: "script", author, note, id });
  }

  /** Returns a job whose commands have `operation` in their environment. */
  commandsIn(operation: string, task: Task): Job {
    const step = async (folder: string) => {
      const words = [...wordsOf(this.#drawEdits(folder)[0]!), ...noteFlagOf(task)];
      await this.#finish(this.#site.spawn(task.author, words, { METASTORE_OPERATION: operation }));
      await this.#site.ledger.claim(() => task);
    };
    return { task, step };
  }

  batch(author: string, note?: string): Job {
    const task: Task = { kind: "batch", author, note };
    const program = this.#site.spawn(author, ["batch", ...noteFlagOf(task)]);
    const step = async (folder: string) => {
      for (const edit of this.#drawEdits(folder)) {
        program.stdout = "";
        program.process.stdin.write(`${wordsOf(edit).join(" ")} --json\n`);
        await until(
          () => program.stdout.endsWith("}\n"),
          () => program.describe(),
        );
      }
      await this.#site.ledger.claim(() => task);
    };
    const finish = async () => {
      task.id = await this.#finish(program);
    };
    return { task, step, finish };
  }

  /** Concurrently imports a file named config.yaml into each folder. Each import needs several transactions. */
  async imports(author: string, folders: readonly string[], note?: string): Promise<Task[]> {
    const site = this.#site;
    const tasks = await Promise.all(
      folders.map(async (folder) => {
        const task: Task = { kind: "import", author, note };
        const path = join(site.folder, folder, "config.yaml");
        const lines = Array.from(
          { length: 130 + this.#prng.below(200) },
          (_, index) => `${folder}${index + 2}: ${this.#newValue()}\n`,
        );
        mkdirSync(join(site.folder, folder), { recursive: true });
        writeFileSync(path, lines.join(""));
        task.id = await this.#finish(
          site.spawn(author, ["import", path, "--prefix", folder, "--prune", "--yes", ...noteFlagOf(task)]),
        );
        return task;
      }),
    );
    await site.ledger.claim((key) => tasks[folders.findIndex((folder) => key.startsWith(folder))]);
    return tasks;
  }

  async deleteFolder(author: string, folder: string): Promise<Task> {
    const id = await this.#finish(this.#site.spawn(author, ["del", folder, "--prefix", "--yes"]));
    const task: Task = { kind: "deletion", author, id };
    await this.#site.ledger.claim(() => task);
    return task;
  }

  /** Waits for a command to succeed, and returns the ID in its hint. */
  async #finish(program: Program): Promise<string | undefined> {
    const { exitCode, stderr } = await this.#site.resultOf(program);
    assert.equal(exitCode, 0, stderr);
    return /To undo this: .*? undo (\S+)/.exec(stderr)?.[1];
  }

  async #commit(task: Task, edits: readonly Edit[], scope?: Namespace): Promise<void> {
    const then = edits.map(requestOf);
    await (scope?.txn({ then }) ?? this.#site.clientOf(task.author).txn({ then }, { note: task.note }));
    await this.#site.ledger.claim(() => task);
  }

  #drawEdits(folder: string): Edit[] {
    const keys = new Set([0, 1].map(() => folder + pick(this.#prng, names)));
    return [...keys].map((key) => {
      const isDeletion = this.#prng.below(3) === 0 && this.#site.ledger.currentValue(key) !== undefined;
      return [key, isDeletion ? undefined : this.#newValue()];
    });
  }

  #newValue(): string {
    return `v${this.#site.ledger.revision + 1}`;
  }
}

function requestOf([key, value, lease = 0n]: Edit): RequestOp {
  return value === undefined ? op.delete(key) : op.put(key, value, { lease });
}

function wordsOf([key, value]: Edit): string[] {
  return value === undefined ? ["del", key] : ["put", key, value];
}

function noteFlagOf({ note }: Task): string[] {
  return note === undefined ? [] : ["-m", note];
}
