/** The incidents of a seed. In each, actors work in a prefix of their own, and the operator takes some of that work back. */

import assert from "node:assert/strict";
import type { Prng } from "../../../src/lib/prng.ts";
import { pick } from "../undo/scenario.ts";
import { type Actors, editedRoutineKeys, type Job } from "./actors.ts";
import type { Filter } from "./adapters.ts";
import { keysOf, type Task } from "./ledger.ts";
import type { Operator } from "./operator.ts";
import type { Site } from "./site.ts";

export interface Scene {
  readonly site: Site;
  readonly prng: Prng;
  readonly actors: Actors;
  readonly operator: Operator;
  /** The prefix of the story, which has the two folders below. */
  readonly area: string;
  readonly staging: string;
  readonly prod: string;
}

export type Story = (scene: Scene) => Promise<void>;
/** Runs the first part of a story, and returns the part that follows a long pause. */
export type SlowStory = (scene: Scene) => Promise<() => Promise<void>>;

const USAGE_EXIT_CODE = 2;
const GAP_EXIT_CODE = 8;

export const isHeads = (prng: Prng) => prng.below(2) === 0;
const drawNote = (prng: Prng) => pick(prng, ["release", undefined]);

/** Makes the routine writes, and sometimes compacts. */
export async function passTime({ site, prng, actors }: Scene): Promise<void> {
  await actors.beat();
  if (prng.below(3) === 0) await site.compact();
}

/** Lets the jobs take turns in their folders until they end. */
async function runJobs(scene: Scene, ...jobs: (readonly [Job, ...folders: string[]])[]): Promise<void> {
  for (let round = 2 + scene.prng.below(2); round > 0; round--) {
    for (const [job, ...folders] of jobs) await job.step(folders[round % folders.length]!);
    if (isHeads(scene.prng)) await scene.actors.beat();
  }
  for (const [job] of jobs) await job.finish?.();
  await passTime(scene);
}

/** The stories for every store. */
export const commonStories: Record<string, Story> = {
  async "parallel imports"(scene) {
    const { prng, actors, operator, area, staging, prod } = scene;
    const tasks = await actors.imports("deploy", [staging, prod], drawNote(prng));
    await passTime(scene);
    const undo = await operator.undoTask(pick(prng, tasks), area);
    if (isHeads(prng)) await operator.regret(undo, area);
  },

  async "parallel jobs"(scene) {
    const { site, prng, actors, operator, area, staging, prod } = scene;
    const note = drawNote(prng);
    const [one, other] = [await actors.job("deploy", note), await actors.job("deploy", note)];
    await runJobs(
      scene,
      [one, staging],
      [other, pick(prng, [prod, prod, staging])],
      [actors.plain("deploy", note), `${area}test/`],
    );
    await operator.regret(await operator.undoTask(one.task, area, isHeads(prng)), area);
    if (isHeads(prng) && one.task.id && other.task.id)
      await operator.undoId({
        id: `${one.task.id},${other.task.id}`,
        changes: site.ledger.changesOf(one.task, other.task),
      });
    else await operator.undoTask(other.task, area);
  },

  async "later edits"(scene) {
    const { prng, actors, operator, area, prod } = scene;
    const job = isHeads(prng) ? await actors.job("deploy", drawNote(prng)) : actors.plain("deploy");
    await job.step(prod);
    if (isHeads(prng)) await actors.plain("bob", "in between").step(prod);
    await runJobs(scene, [job, prod]);
    for (let count = 1 + prng.below(3); count > 0; count--)
      await actors.plain(pick(prng, ["alice", "bob", "deploy"]), "hotfix").step(prod);
    await passTime(scene);
    if (isHeads(prng)) await operator.undoTask(job.task, area);
    // Each attempt is likely to use another adapter.
    for (let count = 0; count < 3; count++)
      await operator.regret(await operator.undoTask(job.task, area, true), area);
  },

  async "filtered list"(scene) {
    const { site, prng, actors, operator, area, staging, prod } = scene;
    const job = isHeads(prng) ? await actors.job("deploy", drawNote(prng)) : actors.plain("deploy");
    for (const folder of [prod, staging, prod]) await job.step(folder);
    if (job.task.kind === "plain") await actors.put(job.task, `${staging}both`, `${prod}both`);
    await actors.plain("alice").step(pick(prng, [staging, prod]));
    for (const folder of [staging, prod]) await job.step(folder);
    await passTime(scene);
    const times = await operator.times(area);
    const candidates = site.ledger.changesOf(job.task).filter(({ key }) => key.startsWith(prod));
    const [since, until] = [0, 1].map(() => times.get(pick(prng, candidates).revision)!).sort() as [
      string,
      string,
    ];
    const filter: Filter = {
      ...pick(prng, [
        { prefix: prod },
        { prefix: prod, since },
        { prefix: area, since },
        { prefix: area, since, until },
        { prefix: prod, until },
        { since },
      ]),
      ...(prng.below(4) === 0 && !site.isEtcd && { by: "deploy" }),
    };
    const list = await operator.list(filter);
    const entries = list.entries.filter(({ changes }) => changes.some(({ task }) => task === job.task));
    // The job continues after the operator has read the list.
    await job.step(pick(prng, [prod, `${prod}more/`]));
    await job.finish?.();
    await passTime(scene);
    await operator.regret(await operator.undoEntry(list, pick(prng, entries), isHeads(prng)), area);
    if (isHeads(prng)) await operator.undoMatching({ prefix: area, since, ...filter }, isHeads(prng));
  },

  async "part of a job"(scene) {
    const { site, prng, actors, operator, area, staging, prod } = scene;
    const job = await actors.job("deploy", drawNote(prng));
    await runJobs(scene, [job, staging, prod]);
    const changes = site.ledger.changesOf(job.task);
    if (job.task.id !== undefined)
      await operator.undoMatching({ prefix: prod }, false, { id: job.task.id, changes });
    if (isHeads(prng)) await operator.undoTask(job.task, area);
    else await operator.undoRevisions(changes[0]!.revision, changes.at(-1)!.revision);
  },

  async "stacked mistakes"(scene) {
    const { site, prng, actors, operator, area, prod } = scene;
    const tasks: Task[] = isHeads(prng) ? [await actors.deleteFolder("alice", prod)] : [];
    for (const author of ["deploy", "bob", "alice"]) {
      const job = prng.below(3) === 0 ? await actors.job(author) : actors.plain(author);
      await runJobs(scene, [job, prod]);
      tasks.push(job.task);
      if (prng.below(4) === 0) await operator.undoTask(pick(prng, tasks), area, isHeads(prng));
    }
    const since = (await operator.times(area)).get(site.ledger.changesOf(...tasks)[0]!.revision)!;
    await operator.unwind({ prefix: area, since });
  },

  async "edit of a busy key"(scene) {
    const { site, prng, actors, operator, prod } = scene;
    const { task } = actors.plain("alice", "reset");
    await actors.put(task, pick(prng, Object.keys(editedRoutineKeys)), `${prod}1`);
    const { revision } = site.ledger;
    if (isHeads(prng)) await passTime(scene);
    const list = await operator.list({ since: (await operator.times(prod)).get(revision)! });
    await operator.undoEntry(
      list,
      list.entries.find(({ changes }) => changes.some((change) => change.task === task))!,
      isHeads(prng),
    );
    await actors.warmUp();
  },
};

/** The stories that need authors, notes or operations. */
export const metastoreStories: Record<string, Story> = {
  async "edits around a job"(scene) {
    const { actors, operator, area, prod } = scene;
    const job = actors.plain("deploy", "release").task;
    await actors.put(job, `${prod}1`, `${prod}2`);
    await actors.put(actors.plain("bob", "in between").task, `${prod}1`);
    await actors.put(job, `${prod}1`);
    await actors.put(actors.plain("alice", "hotfix").task, `${prod}2`);
    await passTime(scene);
    await operator.undoMatching({ prefix: area, note: "release" });
  },

  async "recreated key"(scene) {
    const { site, actors, operator, area, prod } = scene;
    const tasks = [await actors.deleteFolder("alice", prod), actors.plain("bob", "repair").task];
    await actors.put(tasks[1]!, `${prod}1`);
    await passTime(scene);
    for (const task of tasks.toReversed()) await operator.undoTask(task, area);
    const changes = site.ledger.changesOf(...tasks);
    operator.judgeOf().checkRestored("undoing both does not restore the initial state", changes);
  },

  async "similar notes"(scene) {
    const { prng, actors, operator, area } = scene;
    const notes = ["v2.4", "v2.4.1", "v2.4-rc1", "hotfix for v2.4", "hotfix for v2.5"];
    await runJobs(
      scene,
      ...notes.map((note, index) => [actors.plain("deploy", note), `${area}${index}/`] as const),
    );
    await operator.undoMatching({ prefix: area, note: pick(prng, ["v2.4", pick(prng, notes)]) });
    if (isHeads(prng))
      await operator.expectRejection("exact", ["undo", "--all", area, "--note=hotfix"], USAGE_EXIT_CODE);
  },

  async "borrowed operation"(scene) {
    const { prng, actors, operator, area, staging, prod } = scene;
    const note = drawNote(prng);
    const job = await actors[pick(prng, ["script", "program"] as const)]("deploy", note);
    const id = job.task.id!;
    // The operation has written nothing yet.
    if (isHeads(prng)) await operator.undoId({ id, changes: [] });
    const intruder = actors.commandsIn(id, { kind: "plain", author: "mallory", note });
    await job.step(prod);
    job.task.isBorrowed = true;
    await intruder.step(pick(prng, [staging, prod]));
    if (isHeads(prng)) await job.step(prod);
    await passTime(scene);
    if (isHeads(prng)) await operator.undoTask(intruder.task, area);
    await operator.undoTask(job.task, area, isHeads(prng));
  },
};

export const slowStories: Record<string, SlowStory> = {
  async "slow rollouts"(scene) {
    const { site, prng, actors, operator, area, staging, prod } = scene;
    const [job, loop] = [await actors.job("deploy", drawNote(prng)), actors.plain("deploy", "rollout 7")];
    await job.step(prod);
    await loop.step(staging);
    return async () => {
      await runJobs(scene, [job, prod], [loop, staging]);
      await operator.undoTask(job.task, area);
      await (site.isEtcd ? operator.undoTask(loop.task, area) : operator.undoMatching({ note: "rollout 7" }));
    };
  },

  async "program with a heartbeat"(scene) {
    const { site, prng, actors, operator, area, staging, prod } = scene;
    const [work, mistake] = [actors.plain("scheduler"), actors.plain("scheduler")];
    for (const folder of [staging, prod]) await work.step(folder);
    return async () => {
      await mistake.step(prod);
      await actors.beat();
      await runJobs(scene, [mistake, prod]);
      const changes = site.ledger.changesOf(mistake.task);
      const since = (await operator.times(area)).get(changes[0]!.revision)!;
      const list = await operator.list(isHeads(prng) || site.isEtcd ? { since } : { by: "scheduler" });
      const entry = list.entries.find((each) => each.changes.includes(changes[0]!));
      assert.ok(entry, "the mistake is not listed");
      const others = entry.changes.filter(({ task }) => task !== mistake.task);
      operator
        .judgeOf(list.source)
        .forbid("exact", "a heartbeat joins a mistake to other work", keysOf(others), changes);
      await operator.undoEntry(list, entry);
    };
  },
};

/** Undoes everything since a random revision, or since the start, across the stories. */
export const unwinding: Story = async ({ site, prng, operator }) => {
  const recent = site.ledger.changes.filter(({ revision }) => revision > site.ledger.revision - 150);
  await operator.unwind(
    prng.below(3) === 0 ? {} : { since: (await operator.times()).get(pick(prng, recent).revision)! },
  );
};

/** Loses the middle of a task, because etcd compacts while the recorder is down. No list is complete after this story. */
export const missingHistory: Story = async ({ site, actors, operator, area, staging, prod }) => {
  const job = actors.plain("deploy");
  await job.step(prod);
  const from = site.ledger.revision;
  await site.recorder!.caughtUp();
  await site.recorder!.program.kill();
  for (const folder of [staging, staging]) await job.step(folder);
  await site.compact();
  await site.startRecorder();
  await job.step(prod);
  const id = `${from}..${site.ledger.revision}`;
  await operator.expectRejection("complete", ["undo", id, area], GAP_EXIT_CODE);
  await assert.rejects(site.clientOf("deploy").undo(id), { problem: "missingHistory" });
  await site.ledger.claim(() => undefined);
};
