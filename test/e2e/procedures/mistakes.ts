/** The operator's mistakes. Each check makes two, and the first check after a recovery undoes some of the earlier ones. */

import assert from "node:assert/strict";
import type { Mistake } from "./model.ts";
import type { Scenario } from "./scenario.ts";
import { type Host, NAMESPACE, rootUser } from "./site.ts";

export class Mistakes {
  /** Every mistake of the run, including those that a recovery has discarded. */
  readonly #made: Mistake[] = [];
  #timeline = 0;

  async check(scenario: Scenario, say: (text: string) => void): Promise<void> {
    const { site, model } = scenario;
    // A member that has just joined still has to fetch the files of its peers.
    for (const host of site.running)
      await site.eventually(`${host.name} has the history`, () => this.#assertHistory(scenario, host));
    if (this.#timeline !== model.timeline) await this.#undoSome(scenario, say);
    this.#timeline = model.timeline;
    for (const isDeletion of [true, false]) await this.#make(scenario, isDeletion);
  }

  async #assertHistory({ model }: Scenario, { client }: Host): Promise<void> {
    const versionsOf = async (key: string) =>
      (await Array.fromAsync(client.history(NAMESPACE + key))).filter((each) => "kv" in each);
    for (const { key, revision, note } of model.mistakes) {
      const { stamp } = (await versionsOf(key)).find((version) => version.revision === revision) ?? {};
      assert.deepEqual([stamp?.author, stamp?.note], [rootUser.name, note], `the stamp of ${key}`);
    }
    // A mistake that has overwritten its key is discarded exactly if the key is missing.
    for (const { key } of this.#made.filter(
      ({ key }) => key.includes("overwritten") && !model.certain.has(key),
    ))
      assert.deepEqual(await versionsOf(key), [], `the history of the discarded ${key}`);
  }

  /** Undoes the oldest mistake for each number of restores. The others stay for the next recovery. */
  async #undoSome({ site, model }: Scenario, say: (text: string) => void): Promise<void> {
    for (const [restores, [mistake]] of Map.groupBy(model.mistakes, (each) => each.restores)) {
      const { key, revision } = mistake!;
      await site.expect(0, "undo", String(revision), "--yes", "--context=app");
      const value = await site.eventually("the key can be read", () => site.admin.get(NAMESPACE + key));
      assert.equal(value?.string(), "good", `${key} after its undo`);
      model.certain.set(key, "good");
      model.mistakes = model.mistakes.filter((each) => each !== mistake);
      say(`undid ${key} across ${restores} restores`);
    }
  }

  async #make(scenario: Scenario, isDeletion: boolean): Promise<void> {
    const { site, model } = scenario;
    const key = scenario.newName(isDeletion ? "data/deleted" : "data/overwritten");
    const note = scenario.newName("ticket");
    // A lost response must not leave a second write, so each attempt starts again.
    const { revision } = await site.eventually("root can make a mistake", async () => {
      const { admin } = site;
      await admin.put(NAMESPACE + key, "good");
      return await (isDeletion
        ? admin.delete(NAMESPACE + key, { note })
        : admin.put(NAMESPACE + key, "bad", { note }));
    });
    if (isDeletion) model.see(revision);
    else model.acknowledge(key, "bad", revision);
    const mistake = { key, revision, note, timeline: model.timeline, restores: 0, isInBackups: true };
    model.mistakes = [...model.mistakes, mistake];
    this.#made.push(mistake);
  }
}
