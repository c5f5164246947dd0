/** One seed: rounds of random writes, each with one fault, after which the recorder's directory is compared with the model. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { RecordedPast } from "../../../src/cli/past/recorded-past.ts";
import { allKeys, type KeyValue, op, prefix } from "../../../src/client/index.ts";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import { until, untilSucceeds } from "../../support/harness/polling.ts";
import { crashes, crashWhileThinning } from "../disk/thinning-crash.ts";
import { Model } from "./model.ts";
import { MEMBERS, type Site } from "./site.ts";

const restoreFlags = {
  "with the same ID": [],
  "with --bump-revision": ["--bump-revision=1000000", "--mark-compacted"],
  "with another ID": ["--initial-cluster-token=other"],
};

export class Trial {
  readonly #site: Site;
  readonly #prng: Prng;
  readonly #count: (what: string, count?: number) => void;
  #model: Model;
  /** The recorder has every revision up to this one. */
  #safeRevision = 1;
  #hasThinned = false;

  constructor(site: Site, seed: number, count: (what: string, count?: number) => void) {
    this.#site = site;
    this.#prng = createPrng(seed);
    this.#count = count;
    this.#model = new Model(site.client, 1);
  }

  /** Applies every fault once, in a random order. */
  async run(): Promise<void> {
    const site = this.#site;
    await site.startMembers();
    await site.startRecorder();
    await site.recorder.caughtUp();
    const rounds = Object.entries({ ...this.#faults(), ...this.#thinningFaults() }).map(([name, fault]) => ({
      name,
      run: () => this.#round(fault),
    }));
    rounds.push({ name: "restore", run: () => this.#restore() });
    while (rounds.length > 0) {
      for (const { name, run } of rounds.splice(this.#prng.below(rounds.length), 1)) {
        console.log(`  ${name}`);
        await run();
        this.#count(name);
      }
    }
    const folder = String(site.recorder.folders.at(-1));
    await site.killRecorder();
    await this.#model.checkFiles(folder);
    assert.equal(this.#hasThinned, site.faultFs !== undefined, "whether the reader has met thinned versions");
  }

  #thinningFaults(): Record<string, () => Promise<void>> {
    const site = this.#site;
    const { faultFs } = site;
    if (faultFs === undefined) return {};
    const faults = Object.entries(crashes).map(([name, survivors]) => {
      const crash = async () => {
        const victim = {
          folder: String(site.recorder.folders.at(-1)),
          start: () => site.startRecorder(),
          kill: () => site.killRecorder(),
          load: () =>
            Promise.allSettled([sleep(100), ...Array.from({ length: 10 }, () => this.#writeAsJob())]),
        };
        this.#count(`crash after ${await crashWhileThinning(faultFs, victim, survivors, this.#prng)}`);
      };
      return [`${name} during thinning`, crash];
    });
    return Object.fromEntries(faults);
  }

  #faults(): Record<string, () => Promise<void>> {
    const site = this.#site;
    const during = async (set: (isOn: boolean) => void, mayCompact = true) => {
      set(true);
      await this.#wait(3_000);
      if (mayCompact && this.#prng.below(2) === 0) await this.#compact();
      set(false);
    };
    const restartRecorder = async (meanwhile: () => Promise<void>) => {
      await site.killRecorder();
      await meanwhile();
      await site.startRecorder();
    };
    return {
      "kills of the recorder": async () => {
        for (let kill = 0; kill < 4; kill++)
          await restartRecorder(() => this.#wait()).then(() => this.#wait());
      },
      "compaction without a recorder": () => restartRecorder(() => this.#wait().then(() => this.#compact())),
      "compactions of the newest revision": async () => {
        for (let count = 0; count < 4; count++) await this.#wait().then(() => this.#compact());
      },
      "kill of each member": async () => {
        for (const member of MEMBERS) {
          await site.killMembers([member]);
          await this.#wait();
          await site.startMembers([member]);
        }
      },
      "paused member": () => {
        const member = this.#prng.below(MEMBERS.length);
        return during((isOn) => site.signalMember(member, isOn ? "SIGSTOP" : "SIGCONT"), false);
      },
      "paused recorder": () =>
        during((isOn) => site.recorder.program.process.kill(isOn ? "SIGSTOP" : "SIGCONT")),
      "failing writes": () => during((isOn) => site.setWritesFailing(isOn)),
      "kill during a large deletion": async () => {
        for (let key = 0; key < 40; key++)
          await untilSucceeds(() => site.client.put(`large/${key}`, this.#valueOf(400_000)));
        await untilSucceeds(() => site.client.kv.delete(prefix("large/")));
        await sleep(this.#prng.below(300));
        await restartRecorder(async () => undefined);
      },
      ...(site.hasOwnDisk && {
        "full disk": async () => {
          await during((isOn) => site.setDiskFull(isOn));
          // The recorder may delete its oldest files to leave the space to others.
          await this.#model.update();
          this.#model.mayBeLost.push({ from: 1, to: this.#model.revision });
        },
      }),
    };
  }

  async #round(fault: () => Promise<void>): Promise<void> {
    const { client, path } = this.#site;
    const before = await untilSucceeds(() => client.kv.range(allKeys));
    // On a full disk, the recorder may delete the folders of earlier timelines, so only the last one is compared.
    const folder = this.#site.recorder.folders.at(-1);
    await this.#whileWriting(async () => {
      await fault();
      // This reader competes with the recorder's merges, and takes the last seconds from etcd.
      await this.#model.update();
      await untilSucceeds(() => client.kv.range("a"));
      await this.#model.checkReader(path, true);
    });
    await this.#site.recorder.caughtUp();
    assert.equal(this.#site.recorder.folders.at(-1), folder, "a timeline has begun without a restore");
    await this.#model.update();
    this.#safeRevision = this.#model.revision;
    // After this compaction, whatever the reader finds is from the files.
    await this.#compact();
    const { read, lost } = await this.#model.checkReader(path, false);
    this.#count("revisions compared", read);
    this.#count("revisions found in a reported gap", lost);
    this.#hasThinned ||= this.#model.thinnedRevisions.size > 0;
    const { revision } = before.header;
    if (this.#model.mayBeLost.some(({ to }) => to > revision)) return;
    await this.#checkPastState(revision, before.kvs).catch((error: Error) => {
      if (!/thinned/.test(error.message) || error instanceof assert.AssertionError) throw error;
      assert.ok(
        before.kvs.some((kv) => kv.version > 1 && error.message.includes(kv.keyString())),
        error.message,
      );
      this.#count("past states that name a thinned key");
    });
  }

  async #checkPastState(revision: number, expected: readonly KeyValue[]): Promise<void> {
    const kvs: KeyValue[] = [];
    const past = await RecordedPast.open(this.#site.path, this.#site.client);
    for await (const page of past.pastPages(allKeys, { revision, keysOnly: false })) kvs.push(...page.kvs);
    assert.equal(JSON.stringify(kvs), JSON.stringify(expected), `the state at revision ${revision}`);
    this.#count("past states compared");
  }

  async #restore(): Promise<void> {
    const site = this.#site;
    const variants = Object.entries(restoreFlags);
    const [variant, flags] = variants[this.#prng.below(variants.length)] ?? ["", []];
    const isRecorderDown = this.#prng.below(2) === 0;
    await site.client.put("marker", "in the backup");
    await site.saveBackup();
    await this.#whileWriting(() => this.#wait());
    await site.client.put("marker", "after the backup");
    await site.recorder.caughtUp();
    await this.#model.update();
    const [old, { folders }] = [this.#model, site.recorder];
    if (isRecorderDown) await site.killRecorder();
    await site.restore(flags);
    if (isRecorderDown) {
      // The revision passes the recorded one, so that it does not reveal the restore.
      await this.#whileWriting(() => until(async () => (await this.#revision()) > old.revision));
      await assert.rejects(RecordedPast.open(site.path, site.client), /another cluster/);
      await site.startRecorder();
    }
    await site.recorder.program.prints("the cluster was restored or replaced");
    await site.recorder.caughtUp();
    this.#safeRevision = await this.#revision();
    this.#model = new Model(site.client, this.#safeRevision);
    await this.#round(() => this.#wait());
    assert.equal(site.recorder.folders.length, folders.length + 1);
    await old.checkFiles(String(folders.at(-1)));
    this.#count(`restore ${variant}, recorder ${isRecorderDown ? "down" : "running"}`);
  }

  async #compact(): Promise<void> {
    await this.#model.update();
    const { revision } = this.#model;
    if (revision > this.#safeRevision)
      this.#model.mayBeLost.push({ from: this.#safeRevision + 1, to: revision });
    await untilSucceeds(() =>
      this.#site.client.kv.compact(revision).catch((error) => assert.equal(error.etcdCode, "compacted")),
    );
  }

  async #revision(): Promise<number> {
    return (await untilSucceeds(() => this.#site.client.kv.range("a"))).header.revision;
  }

  #wait(minimumMs = 0): Promise<void> {
    return sleep(minimumMs + this.#prng.below(2_500));
  }

  async #whileWriting(work: () => Promise<unknown>): Promise<void> {
    let isDone = false;
    // A write may fail or have an unknown outcome, because the model reads from etcd what has happened.
    const writers = [1, 2, 3].map(async () => {
      while (!isDone) await Promise.all([this.#write().catch(() => undefined), sleep(15)]);
    });
    await work().finally(() => {
      isDone = true;
    });
    await Promise.all(writers);
  }

  /** Under a small size limit, the value compresses well, so that only the job fills the log. */
  #valueOf(sizeBytes: number): Buffer {
    return this.#site.faultFs ? Buffer.alloc(sizeBytes, randomBytes(8)) : randomBytes(sizeBytes);
  }

  #writeAsJob(): Promise<unknown> {
    const { kv } = this.#site.client;
    const key = `job/${this.#prng.below(3)}`;
    return this.#prng.below(300) === 0 ? kv.delete(key) : kv.put(key, randomBytes(20_000));
  }

  async #write(): Promise<unknown> {
    const { client } = this.#site;
    const below = (bound: number) => this.#prng.below(bound);
    const folder = `k/${below(8)}/`;
    const value = () => this.#valueOf(below(2_000));
    if (this.#site.faultFs !== undefined && below(10) === 0) return this.#writeAsJob();
    const choice = below(20);
    if (choice === 0) return client.kv.delete(prefix(folder));
    if (choice < 3) return client.kv.delete(folder + below(20));
    if (choice < 6)
      return client.txn({
        then: [op.put(`${folder}b`, value()), op.delete(`${folder}1`), op.put(`${folder}a`, value())],
      });
    if (choice > 6) return client.kv.put(folder + below(20), value());
    // The lease is revoked and does not expire, so that no change happens while the writers pause.
    const { id } = await client.leases.grant(3_600);
    await client.kv.put(`${folder}leased`, value(), { lease: id });
    return client.leases.revoke(id);
  }
}
