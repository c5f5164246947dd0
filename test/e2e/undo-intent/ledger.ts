/** The record of one seed: every change, and the task of the actor that made it. It reads no stamps and interprets no IDs. */

import assert from "node:assert/strict";
import { allKeys, type MetaStoreClient } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";

/** A piece of work that its actor regards as one. */
export interface Task {
  readonly kind: "import" | "batch" | "script" | "program" | "deletion" | "plain" | "routine" | "undo";
  readonly author: string;
  readonly note?: string | undefined;
  /** The ID that the product has printed or returned for undoing this task. */
  id?: string | undefined;
  /** True if another author has written with the ID too. The product cannot know whether that was a step of the same task. */
  isBorrowed?: boolean;
}

/** A key's value, or undefined if the key does not exist. */
export type Value = string | undefined;

export interface Change {
  readonly key: string;
  readonly revision: number;
  readonly before: Value;
  readonly after: Value;
  readonly task: Task;
}

export class Ledger {
  /** The changes, oldest first. */
  readonly changes: Change[] = [];
  readonly #byKey = new Map<string, Change[]>();
  readonly #client: MetaStoreClient;
  /** The changes that the watch has delivered and no task has claimed yet. */
  readonly #unclaimed: Pick<Change, "key" | "revision" | "after">[] = [];

  constructor(client: MetaStoreClient) {
    this.#client = client;
    // The watch ends with its client. If it fails earlier, `claim` times out.
    this.#follow().catch(() => undefined);
  }

  get revision(): number {
    return this.changes.at(-1)?.revision ?? 1;
  }

  /** Assigns the changes since the last call to their tasks, and returns them. No write may be in flight. */
  async claim(taskOf: (key: string) => Task | undefined): Promise<Change[]> {
    const { revision } = (await this.#client.kv.range("any")).header;
    await until(() => (this.#unclaimed.at(-1) ?? this).revision >= revision, "the watch has every write");
    return this.#unclaimed.splice(0).map((event) => {
      const task = taskOf(event.key);
      assert.ok(task, `no actor has asked for the change of ${event.key} at revision ${event.revision}`);
      const change = { ...event, before: this.currentValue(event.key), task };
      this.changes.push(change);
      this.#byKey.set(event.key, [...this.historyOf(event.key), change]);
      return change;
    });
  }

  historyOf(key: string): readonly Change[] {
    return this.#byKey.get(key) ?? [];
  }

  currentValue(key: string): Value {
    return this.historyOf(key).at(-1)?.after;
  }

  changesOf(...tasks: Task[]): Change[] {
    return this.changes.filter(({ task }) => tasks.includes(task));
  }

  async #follow(): Promise<void> {
    for await (const events of this.#client.watch(allKeys, { startRevision: 2 }).batches())
      for (const { type, kv, revision } of events)
        this.#unclaimed.push({
          key: kv.keyString(),
          revision,
          after: type === "put" ? kv.string() : undefined,
        });
  }
}

export function keysOf(changes: readonly { readonly key: string }[]): string[] {
  return [...new Set(changes.map(({ key }) => key))];
}

export function textOf({ key, revision, after, task }: Change): string {
  return `${revision} ${key} = ${after ?? "(deleted)"} (${task.kind} by ${task.author}${task.note ? `, "${task.note}"` : ""})`;
}
