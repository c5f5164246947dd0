/** The record of one seed: every change, and the task of the actor that made it. It reads no stamps and interprets no IDs. */

import assert from "node:assert/strict";
import { allKeys, type MetaStoreClient } from "../../../src/client/index.ts";
import { until } from "../../support/harness/polling.ts";

/** A piece of work that its actor regards as one. */
export interface Task {
  /** The kind `lease` is the upkeep of the actor's own keys with leases, such as a registration or the release of a lock. */
  readonly kind:
    | "import"
    | "batch"
    | "script"
    | "program"
    | "deletion"
    | "plain"
    | "routine"
    | "lease"
    | "undo";
  readonly author: string;
  readonly note?: string | undefined;
  /** The ID that the product has printed or returned for undoing this task. */
  id?: string | undefined;
  /** True if another author has written with the ID too. The product cannot know whether that was a step of the same task. */
  isBorrowed?: boolean;
  /** What an undo was asked to do. */
  readonly request?: { readonly chosen: readonly Change[]; readonly overwrites: boolean };
}

/** A key's value, or undefined if the key does not exist. */
export type Value = string | undefined;

export interface Change {
  readonly key: string;
  readonly revision: number;
  readonly before: Value;
  readonly after: Value;
  /** The lease after the change, or 0. */
  readonly lease: bigint;
  readonly task: Task;
}

export class Ledger {
  /** The changes, oldest first. A put that leaves the value and the lease as they were is not among them. */
  readonly changes: Change[] = [];
  /** The revision of the last claimed write. */
  revision = 1;
  readonly #byKey = new Map<string, Change[]>();
  readonly #client: MetaStoreClient;
  /** The changes that the watch has delivered and no task has claimed yet. */
  readonly #unclaimed: Pick<Change, "key" | "revision" | "after" | "lease">[] = [];

  constructor(client: MetaStoreClient) {
    this.#client = client;
    // The watch ends with its client. If it fails earlier, `claim` times out.
    this.#follow().catch(() => undefined);
  }

  /** Assigns the changes since the last call to their tasks, and returns them. No write may be in flight. */
  async claim(taskOf: (key: string) => Task | undefined): Promise<Change[]> {
    const { revision } = (await this.#client.kv.range("any")).header;
    await until(() => (this.#unclaimed.at(-1) ?? this).revision >= revision, "the watch has every write");
    return this.#unclaimed.splice(0).flatMap((event) => {
      const task = taskOf(event.key);
      assert.ok(task, `no actor has asked for the change of ${event.key} at revision ${event.revision}`);
      this.revision = event.revision;
      const last = this.historyOf(event.key).at(-1);
      if (last?.after === event.after && last?.lease === event.lease) return [];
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

  hasHadLease(key: string): boolean {
    return this.historyOf(key).some(({ lease }) => lease !== 0n);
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
          lease: type === "put" ? kv.lease : 0n,
        });
  }
}

export function keysOf(changes: readonly { readonly key: string }[]): string[] {
  return [...new Set(changes.map(({ key }) => key))];
}

export function textOf({ key, revision, after, lease, task }: Change): string {
  return `${revision} ${key} = ${after ?? "(deleted)"}${lease ? " with a lease" : ""} (${task.kind} by ${task.author}${task.note ? `, "${task.note}"` : ""})`;
}
