/** Runs imports and undos next to a `Workload`, each with the CLI of the release that its member runs. */

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { prefix } from "../../../../src/client/index.ts";
import { noUserConfig } from "../../../support/harness/index.ts";
import { until, untilSucceeds } from "../../../support/harness/polling.ts";
import { Program } from "../../../support/harness/program.ts";
import type { Member } from "../harness/index.ts";
import type { Workload } from "./workload.ts";

/** More keys than one transaction holds, so that other clients write between the revisions of an import. */
const IMPORTED_KEYS = 200;
const COMMAND_LIMIT_MS = 180_000;

export interface Deletion {
  readonly under: string;
  readonly revision: number;
}

export class OperatorCommands {
  imports = 0;
  readonly #workload: Workload;
  readonly #folder: string;
  readonly #programOf: (member: Member) => string;

  constructor(workload: Workload, folder: string, programOf: (member: Member) => string) {
    this.#workload = workload;
    this.#folder = folder;
    this.#programOf = programOf;
  }

  /** Imports keys, of which one exists already, and undoes the import with the ID that it has printed. */
  importAndUndo(member: Member): Promise<void> {
    const under = `import-${++this.imports}/`;
    const file = join(this.#folder, `import-${this.imports}.json`);
    const values = Object.fromEntries(
      Array.from({ length: IMPORTED_KEYS }, (_, i) => [under + i, `new ${i}`]),
    );
    writeFileSync(file, JSON.stringify(values));
    return this.#record(member, under, async () => {
      await untilSucceeds(() => member.admin.client.kv.put(`${under}0`, "old"));
      const { undoId } = JSON.parse(await this.#run(member, "import", file, "--json"));
      assert.deepEqual(await valuesUnder(member, under), values, `the import through ${member.name}`);
      await this.#run(member, "undo", undoId);
      const what = `the undo of ${undoId} through ${member.name}`;
      assert.deepEqual(await valuesUnder(member, under), { [`${under}0`]: "old" }, what);
    });
  }

  /** Writes two keys under a prefix, and deletes them. */
  writeAndDelete(member: Member, under: string): Promise<Deletion> {
    const { kv } = member.admin.client;
    return this.#record(member, under, async () => {
      for (const name of ["a", "b"]) await kv.put(under + name, name);
      return { under, revision: (await kv.delete(prefix(under))).header.revision };
    });
  }

  undoDeletion(member: Member, { under, revision }: Deletion): Promise<void> {
    return this.#record(member, under, async () => {
      await this.#run(member, "undo", `${revision}`, under);
      assert.deepEqual(await valuesUnder(member, under), { [`${under}a`]: "a", [`${under}b`]: "b" });
    });
  }

  async #run(member: Member, ...words: string[]): Promise<string> {
    const flags = ["--yes", `--endpoints=${member.endpoint}`, "--timeout=1m"];
    const env = { ...noUserConfig, XDG_STATE_HOME: this.#folder };
    const program = new Program([process.execPath, this.#programOf(member), ...words, ...flags], { env });
    await program.succeed(COMMAND_LIMIT_MS).catch((error: Error) => {
      throw new Error(`"${words.join(" ")}" through ${member.name} failed: ${error.message}`);
    });
    return program.stdout;
  }

  /** Runs `work`, and adds its writes under the prefix to the history, because the checkers need an author for every revision. */
  async #record<T>(member: Member, under: string, work: () => Promise<T>): Promise<T> {
    const { recorder } = this.#workload;
    const [callMs, known] = [performance.now(), recorder.log.revisions.length];
    const result = await work();
    const returnMs = performance.now();
    const { header } = await untilSucceeds(() => member.admin.client.kv.range(under));
    await until(() => recorder.log.last >= header.revision, "the event log has the writes of a command");
    for (const { revision, events } of recorder.log.revisions.slice(known)) {
      if (!events.every(({ kv }) => kv.key.startsWith(under))) continue;
      const success = events.map(({ type, kv: { key, value, lease } }) =>
        type === "put" ? { kind: type, key, value, lease } : { kind: type, key, rangeEnd: "" },
      );
      const results = events.map(({ type }) =>
        type === "put" ? { kind: type } : { kind: type, deleted: 1 },
      );
      recorder.operations.push({
        client: recorder.newClient(),
        callMs,
        returnMs,
        request: { kind: "txn", compares: [], success, failure: [] },
        response: { kind: "txn", revision, succeeded: true, results },
      });
    }
    return result;
  }
}

async function valuesUnder(member: Member, under: string): Promise<Record<string, string>> {
  const { kvs } = await untilSucceeds(() => member.admin.client.kv.range(prefix(under)));
  return Object.fromEntries(kvs.map(({ key, value }) => [`${key}`, `${value}`]));
}
