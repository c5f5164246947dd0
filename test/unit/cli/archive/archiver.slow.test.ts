import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { gunzipSync } from "node:zlib";
import { type Chain, periodsOf } from "../../../../src/cli/archive/catalog.ts";
import { parseObject, sealObject } from "../../../../src/cli/archive/format.ts";
import {
  chooseChain,
  isRestorable,
  readCatalog,
  spoolWarning,
  timelineEnds,
} from "../../../../src/cli/archive/index.ts";
import {
  type Encryption,
  generateKeyPair,
  ObjectStoreError,
} from "../../../../src/cli/archive/store/index.ts";
import { createPrng } from "../../../../src/lib/prng.ts";
import { timelineReason } from "../../../../src/lib/timeline.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { timelineOf } from "../../../support/archive/timeline.ts";
import { settleIo, until, untilSucceeds } from "../../../support/harness/polling.ts";
import { findProgram } from "../../../support/harness/programs.ts";
import { skipIf } from "../../../support/harness/skip.ts";
import {
  clusterError,
  Fixture,
  filesIn,
  forever,
  INTERVAL_MS,
  type Process,
  ScriptedCluster,
  SECRET,
} from "./archiver-fixture.ts";

const isFull = process.env["METASTORE_FULL"] === "1";

describe("Archiver", () => {
  let fixture: Fixture;
  beforeEach(() => {
    fixture = new Fixture();
  });

  /** Starts an archiver, and waits until its chain has a segment and a head. */
  async function running(options: Parameters<Fixture["start"]>[0] = {}): Promise<Process> {
    const process = fixture.start(options);
    await fixture.until(() => process.archiver.revision > 0);
    await writeAndArchive();
    await fixture.until(() =>
      fixture.keys("head").some((key) => key.includes(`-r${fixture.cluster.log.length}-`)),
    );
    return process;
  }

  async function writeAndArchive(count = 2): Promise<void> {
    fixture.cluster.write(count);
    await fixture.untilArchived();
  }

  async function encrypted(): Promise<Encryption> {
    const { identity, recipient } = await generateKeyPair();
    fixture.identities.push(identity);
    return { kind: "age", recipients: [recipient] };
  }

  /** Makes the store fail, and waits until the spool has a new segment. */
  async function spoolDuringOutage({ archiver }: Process): Promise<void> {
    fixture.store.faultOf = () => "unavailable";
    fixture.cluster.write(2);
    await fixture.until(() => archiver.spoolBytes > 0);
  }

  function endOutage(): void {
    fixture.store.faultOf = () => undefined;
  }

  const reboot = ({ fs }: Process) => fs.reboot("dropped", { seed: 1 });
  const periods = async () =>
    (await readCatalog(fixture.store)).timelines.map((each) => periodsOf(each).length);

  describe("in its reports to the cluster", () => {
    const passMinutes = (minutes: number): Promise<void> => {
      const endMs = fixture.clock.nowMs() + minutes * 60_000;
      return fixture.until(() => fixture.clock.nowMs() >= endMs);
    };

    it("reports nothing until it has stored a base", async () => {
      fixture.store.faultOf = ({ kind }) => (kind === "put" ? "unavailable" : undefined);
      fixture.start();
      await passMinutes(2);
      assert.deepEqual(fixture.cluster.reportsMs, []);
      endOutage();
      await fixture.until(() => fixture.cluster.reportsMs.length > 0);
    });

    it("stops reporting while its uploads fail", async () => {
      const { reportsMs } = fixture.cluster;
      await spoolDuringOutage(await running());
      await passMinutes(2);
      const count = reportsMs.length;
      await passMinutes(2);
      assert.equal(reportsMs.length, count);
      endOutage();
      await fixture.until(() => reportsMs.length > count + 1);
    });
  });

  describe("in normal operation", () => {
    it("stores a base in parts with its manifest last, and then every entry", async () => {
      await running();
      await writeAndArchive(40);
      const puts = fixture.store.operations.filter(({ kind }) => kind === "put");
      assert.deepEqual(
        puts.slice(0, 3).map(({ key }) => /\/(\w+)/.exec(key)![1]),
        ["part", "part", "manifest"],
      );
      assert.deepEqual(await fixture.chainStates(), ["ok"]);
    });

    it("keeps an idle cluster's archive fresh without adding objects", async () => {
      const { archiver } = await running();
      const count = fixture.store.objects.size;
      const laterMs = fixture.clock.wallMs() + 30 * INTERVAL_MS;
      const endMs = async () => (await readCatalog(fixture.store)).chains[0]!.restorable!.end.timeMs;
      await fixture.until(async () => (await endMs()) > laterMs);
      assert.ok(archiver.ageMs < fixture.clock.wallMs() - laterMs);
      await until(() => fixture.store.objects.size <= count && fixture.keys("head").length === 1);
    });

    it("starts overlapping chains of one timeline, and removes those older than --keep", async () => {
      const keepMs = 20 * INTERVAL_MS;
      const process = await running({ baseEveryMs: 5 * INTERVAL_MS, keepMs });
      const [first] = fixture.keys("manifest");
      while (fixture.store.objects.has(first!)) await writeAndArchive();
      await process.stop();
      assert.deepEqual(await periods(), [1]);
      chooseChain(await readCatalog(fixture.store), {
        kind: "time",
        timeMs: fixture.clock.wallMs() - keepMs,
      });
      assert.equal(await process.metric("gaps"), 0);
    });

    it("starts a chain when the log has become long", async () => {
      await running({ replayBytesMin: 20_000 });
      assert.equal(fixture.cluster.bases, 1);
      fixture.cluster.write(80);
      await fixture.until(() => fixture.keys("manifest").length === 2);
    });

    it("uploads a write within one interval while a base upload hangs, and loses nothing when it ends", async () => {
      const process = await running({ baseEveryMs: 20 * INTERVAL_MS });
      const released = Promise.withResolvers<undefined>();
      let isHanging = false;
      fixture.store.faultOf = ({ kind, key }) => {
        if (kind !== "put" || !key.includes("/part-")) return undefined;
        isHanging = true;
        return released.promise;
      };
      await fixture.until(() => isHanging);
      fixture.cluster.write(2);
      await settleIo();
      fixture.clock.advance(INTERVAL_MS);
      await untilSucceeds(() => fixture.assertArchived());
      fixture.cluster.compactedIndex = fixture.cluster.log.length;
      released.resolve(undefined);
      await fixture.until(async () => (await process.metric("bases_total")) >= 2);
      await writeAndArchive();
      assert.deepEqual(await periods(), [1]);
    });

    it("uploads what it has when it is stopped, and leaves no segment in the spool", async () => {
      const process = await running();
      fixture.cluster.write(2);
      await settleIo();
      assert.equal(await process.stop(), true);
      await fixture.assertArchived();
      assert.equal(process.archiver.spoolBytes, 0);
    });

    it("lets two archivers share a destination, and needs no --chain for their chains", async () => {
      await running();
      const second = await running();
      await writeAndArchive();
      await second.stop();
      await writeAndArchive();
      assert.deepEqual(await fixture.chainStates(), ["ok", "ok"]);
      chooseChain(await readCatalog(fixture.store), { kind: "revision", revision: 6 });
      chooseChain(await readCatalog(fixture.store), { kind: "latest" });
    });
  });

  describe("with encryption", () => {
    it("writes no key or value to the store or the spool", async () => {
      const process = await running({ encryption: await encrypted() });
      await spoolDuringOutage(process);
      process.fs.crash();
      const files = (await filesIn(process.fs)).map((path) => [path, process.fs.contentOf(path)] as const);
      assert.ok(files.some(([path]) => path.includes("/segment-")));
      for (const [name, bytes] of [...fixture.store.objects, ...files]) {
        assert.ok(!name.includes("secret") && !bytes.includes("secret"), name);
        if (bytes.length > 0) assert.throws(() => gunzipSync(bytes), /header/, name);
      }
    });

    it("starts the base and the log of each chain with a random secret that no name reveals", async () => {
      await running();
      await running();
      const secretOf = (key: string) =>
        gunzipSync(fixture.store.objects.get(key)!).toString().split("\n")[1]!;
      const secrets = (await readCatalog(fixture.store)).chains.map(({ restorable }) => {
        assert.equal(secretOf(restorable!.segments[0]!.key), secretOf(restorable!.parts[0]!.key));
        return secretOf(restorable!.parts[0]!.key);
      });
      assert.notEqual(secrets[0], secrets[1]);
      for (const secret of secrets) {
        assert.match(secret, /^[\da-f]{64}$/);
        assert.ok(![...fixture.store.objects.keys()].join().includes(secret.slice(0, 16)));
      }
    });

    it("writes objects that the age command decrypts", async function () {
      skipIf(this, !findProgram("age") && "age is not installed");
      await running({ encryption: await encrypted() });
      const input = fixture.store.objects.get(fixture.keys("segment")[0]!)!;
      const env = { ...process.env, KEY: fixture.identities[0] };
      assert.ok(
        gunzipSync(execFileSync("bash", ["-c", 'age -d -i <(echo "$KEY")'], { input, env })).includes(SECRET),
      );
    });

    it("uploads the pending segments and starts a chain if the recipients have changed", async () => {
      const first = await running({ encryption: await encrypted() });
      await spoolDuringOutage(first);
      const fs = reboot(first);
      endOutage();
      await running({ fs, encryption: await encrypted() });
      await fixture.until(async () => (await fs.readDirectory("/spool")).length === 1);
      const [old, next] = (await readCatalog(fixture.store)).chains;
      assert.equal(old!.restorable!.lastIndex, next!.restorable!.start.index);
      fixture.identities.shift();
      await fixture.assertArchived();
    });
  });

  describe("after a crash", function () {
    this.timeout(120_000);

    /** Archives a base and two segments, unless the process crashes first. */
    async function workUntilCrash({ fs, archiver }: Process): Promise<void> {
      for (let round = 0; round < 3 && !fs.isCrashed; round++) {
        if (round > 0) fixture.cluster.write(2);
        await fixture.until(() => fs.isCrashed || archiver.revision === fixture.cluster.log.length);
      }
    }

    async function assertRecovers(fs: SimFs, hadBase: boolean, what: string): Promise<void> {
      fixture.cluster.write(2);
      const { bases } = fixture.cluster;
      const process = fixture.start({ fs });
      await fixture.untilArchived();
      await fixture.until(async () => (await fixture.chainStates()).every((state) => state === "ok"));
      if (hadBase)
        assert.equal(
          fixture.cluster.bases,
          bases,
          `${what} has ended the chain: ${process.lines.join("\n")}`,
        );
      assert.equal(await process.metric("gaps"), 0, what);
      fs.crash();
    }

    it("continues its chain, or cleans up and starts one, after a kill or a power failure at each file operation", async () => {
      for (let crashAt = 1; ; crashAt++) {
        fixture = new Fixture();
        const process = fixture.start({ fs: new SimFs({ seed: crashAt, crashAt }) });
        await workUntilCrash(process);
        if (!process.fs.isCrashed) return assert.ok(crashAt > 30, `there were only ${crashAt} operations`);
        const hadBase = process.lines.some((line) => line.startsWith("stored the base"));
        const objects = [...fixture.store.objects];
        const isTorn = isFull || crashAt % 3 === 0;
        for (const mode of isTorn ? (["clean", "torn"] as const) : (["clean"] as const)) {
          fixture.store.objects.clear();
          for (const [key, bytes] of objects) fixture.store.objects.set(key, bytes);
          await assertRecovers(process.fs.reboot(mode, { seed: 1 }), hadBase, `${mode} crash ${crashAt}`);
        }
      }
    });

    it("does the same before and after each operation on the store", async () => {
      for (let crashAt = 2; ; crashAt++) {
        fixture = new Fixture();
        const process = fixture.start();
        let count = 0;
        fixture.store.faultOf = () => {
          if (++count !== crashAt >> 1) return undefined;
          process.fs.crash();
          return crashAt % 2 === 0 ? forever : undefined;
        };
        await workUntilCrash(process);
        endOutage();
        if (!process.fs.isCrashed)
          return assert.ok(crashAt > 12, `there were only ${crashAt >> 1} operations`);
        const hadBase = process.lines.some((line) => line.startsWith("stored the base"));
        await assertRecovers(reboot(process), hadBase, `crash ${crashAt}`);
      }
    });

    it("starts a chain if its spool is an old copy, instead of overwriting the newer segments", async () => {
      const first = await running();
      const copy = first.fs.copy({ seed: 1 });
      await writeAndArchive();
      first.fs.crash();
      const segments = fixture.keys("segment");
      const second = await running({ fs: copy });
      await fixture.until(() => fixture.keys("manifest").length === 2);
      assert.match(second.lines.join("\n"), /from a copy of the spool/);
      assert.deepEqual(fixture.keys("segment").slice(0, segments.length), segments);
      assert.deepEqual(await fixture.chainStates(), ["ok", "ok"]);
    });

    for (const file of ["state", "segment-"]) {
      it(`starts a chain if the file ${file}* in its spool is corrupt`, async () => {
        const first = await running();
        await spoolDuringOutage(first);
        const fs = reboot(first);
        const path = (await filesIn(fs)).find((each) => each.includes(`/${file}`))!;
        fs.place(path, fs.contentOf(path).fill(1, 20, 21));
        endOutage();
        await running({ fs });
        assert.deepEqual(await fixture.chainStates(), ["ok", "ok"]);
      });
    }

    it("neither uploads nor removes the segments for another destination", async () => {
      const first = await running();
      await spoolDuringOutage(first);
      const fs = reboot(first);
      const files = await filesIn(fs);
      fixture = new Fixture();
      const second = await running({ fs, destination: "elsewhere" });
      assert.deepEqual(await fixture.chainStates(), ["ok"]);
      assert.match(second.lines[0]!, /segments for another destination/);
      for (const path of files) assert.ok(await fs.stat(path), path);
    });
  });

  describe("with a failing store or disk", () => {
    it("keeps one intact chain through errors and lost responses", async () => {
      const seed = Number(process.env["METASTORE_SEED"] ?? 1);
      const prng = createPrng(seed);
      const faults = ["unavailable", "responseLost", undefined] as const;
      fixture.store.faultOf = ({ kind }) => (kind === "get" ? undefined : faults[prng.below(3)]);
      await running();
      for (let round = 0; round < 8; round++) await writeAndArchive(1 + prng.below(15));
      endOutage();
      assert.deepEqual(await fixture.chainStates(), ["ok"], `seed ${seed}`);
    });

    it("archives the writes of an outage that began during its first base, and reports its age meanwhile", async () => {
      const process = fixture.start();
      fixture.store.faultOf = ({ kind }) => (kind === "put" ? "unavailable" : undefined);
      await fixture.until(() => fixture.store.operations.some(({ kind }) => kind === "put"));
      await spoolDuringOutage(process);
      assert.equal(await process.metric("age_seconds"), fixture.clock.nowMs() / 1_000);
      endOutage();
      await fixture.untilArchived();
      assert.equal(fixture.cluster.bases, 1);
    });

    for (const isCompacted of [false, true]) {
      it(`stops reading at the spool's limit, and later ${isCompacted ? "reports a gap if the member has dropped the log" : "continues"}`, async () => {
        const process = await running({ spoolBytesMax: 1 });
        await spoolDuringOutage(process);
        const { spoolBytes } = process.archiver;
        fixture.cluster.write(100);
        await fixture.until(() => process.lines.some((line) => line.includes("--spool-limit")));
        assert.equal(process.archiver.spoolBytes, spoolBytes);
        if (isCompacted) fixture.cluster.compactedIndex = fixture.cluster.log.length;
        endOutage();
        await fixture.untilArchived();
        await fixture.until(async () => (await process.metric("gaps")) === Number(isCompacted));
        assert.deepEqual(await periods(), [isCompacted ? 2 : 1]);
      });
    }

    it("continues after its disk was full", async () => {
      const process = await running();
      process.fs.capacityBytes = 0;
      fixture.cluster.write(20);
      await fixture.until(async () => (await process.metric('errors_total{activity="spool"}')) > 1);
      process.fs.endShortage();
      await fixture.untilArchived();
      assert.equal(fixture.cluster.bases, 1);
    });

    it("starts a chain after its spool was deleted", async () => {
      const { fs } = await running();
      await fs.removeTree("/spool");
      await writeAndArchive();
      await fixture.until(() => fixture.keys("manifest").length === 2);
    });

    for (const kind of ["manifest", "part", "segment", "any"]) {
      it(`starts a chain if ${kind === "any" ? "the bucket is emptied" : `its ${kind} disappears`} while the cluster is idle`, async () => {
        const process = await running();
        if (kind === "any") fixture.store.objects.clear();
        else fixture.store.objects.delete(fixture.keys(kind)[0]!);
        await fixture.until(async () => (await process.metric("bases_total")) === 2);
        await fixture.assertArchived();
        if (kind === "any") await fixture.until(async () => `${await fixture.chainStates()}` === "ok");
      });
    }

    it("keeps archiving in a bucket that forbids overwrites, although each first response is lost", async () => {
      const { store } = fixture;
      const put = store.put.bind(store);
      // As in S3Store, a rejected put of a unique key succeeds if the object is listed.
      store.put = async (key, body, signal, isKeyUnique?: boolean) => {
        if (store.objects.has(key) && isKeyUnique) return;
        if (store.objects.has(key)) throw new ObjectStoreError("denied", "locked", "");
        await put(key, body, signal);
        throw new ObjectStoreError("unavailable", "lost", "");
      };
      store.delete = () => Promise.reject(new ObjectStoreError("denied", "locked", ""));
      await running();
      await writeAndArchive();
      assert.deepEqual(await fixture.chainStates(), ["ok"]);
    });

    it("keeps archiving with credentials that may not delete", async () => {
      fixture.store.faultOf = ({ kind }) =>
        kind === "delete" ? Promise.reject(new ObjectStoreError("denied", "denied", "")) : undefined;
      const process = await running();
      await fixture.until(async () => (await process.metric('errors_total{activity="retention"}')) > 0);
      await writeAndArchive();
    });

    it("reports a stop during an outage, and uploads the segments after the next start", async () => {
      const process = await running();
      await spoolDuringOutage(process);
      let isUploaded: boolean | undefined;
      void process.stop().then((result) => (isUploaded = result));
      await fixture.until(() => isUploaded !== undefined);
      assert.equal(isUploaded, false);
      endOutage();
      fixture.cluster.error = clusterError("UNAVAILABLE");
      fixture.start({ fs: process.fs });
      await fixture.untilArchived();
    });
  });

  describe("with a failing cluster", () => {
    for (const code of ["UNAVAILABLE", "DEADLINE_EXCEEDED", "UNAUTHENTICATED", "PERMISSION_DENIED"]) {
      it(`ages and then continues its chain if a running stream ends with ${code}`, async () => {
        const process = await running();
        fixture.cluster.error = clusterError(code);
        await fixture.until(async () => (await process.metric("age_seconds")) > 60);
        fixture.cluster.error = undefined;
        await writeAndArchive();
        assert.equal(fixture.cluster.bases, 1);
      });
    }

    /** Makes the cluster lose its last three entries, and begin a timeline whose log is longer than the old one. */
    function beginTimeline(reason: string): void {
      const { cluster, clock } = fixture;
      cluster.timeline = timelineOf(2, clock.wallMs(), { reason });
      cluster.log.length -= 3;
      cluster.write(5);
      cluster.error = undefined;
    }

    it("archives the timeline of a forced recovery, and later removes the old one", async () => {
      const process = await running({ keepMs: INTERVAL_MS, baseEveryMs: 10 * INTERVAL_MS });
      await writeAndArchive(5);
      await fixture.until(() => fixture.keys("head").some((key) => key.includes("-r8-")));
      fixture.cluster.error = clusterError("UNAVAILABLE");
      await fixture.until(async () => (await process.metric('errors_total{activity="follow"}')) > 0);
      beginTimeline(timelineReason.forced);
      await fixture.untilArchived();
      const isRemoval = (line: string) => line.startsWith("removed") && line.includes("-tl2222");
      while (!process.lines.some(isRemoval)) await writeAndArchive();
      assert.deepEqual(timelineEnds(await readCatalog(fixture.store)).slice(0, -1), []);
      assert.equal(await process.metric("gaps"), 0);
    });

    it("uploads its spool before it ends, if the cluster has started empty", async () => {
      const first = await running();
      await spoolDuringOutage(first);
      const fs = reboot(first);
      beginTimeline(timelineReason.bootstrap);
      endOutage();
      await assert.rejects(fixture.start({ fs }).result, /was created empty/);
      const { chains } = await readCatalog(fixture.store);
      assert.deepEqual(
        chains.map(({ lastIndex }) => lastIndex),
        [5],
      );
    });

    it("uploads its spool to the old timeline, and archives the new one, if it restarts after a restore", async () => {
      const first = await running();
      await spoolDuringOutage(first);
      const fs = reboot(first);
      beginTimeline(timelineReason.restore);
      endOutage();
      await running({ fs });
      await fixture.until(async () => (await fs.readDirectory("/spool")).length === 1);
      const catalog = await readCatalog(fixture.store);
      assert.deepEqual(
        catalog.timelines.map(([chain]) => chain!.restorable!.lastIndex),
        [5, 9],
      );
      assert.deepEqual(chooseChain(catalog, { kind: "latest" }).chain.timeline, fixture.cluster.timeline);
    });
  });

  describe("without the spool of its predecessor", () => {
    /** Kills an archiver, writes while there is none, and starts another with an empty spool. */
    async function replace(isLogKept: boolean): Promise<Process> {
      (await running()).fs.crash();
      fixture.cluster.write(30);
      if (!isLogKept) fixture.cluster.compactedIndex = fixture.cluster.log.length;
      const process = fixture.start();
      await fixture.until(() => process.lines.some((line) => line.includes(" a gap")));
      return process;
    }
    const firstChain = async () => (await readCatalog(fixture.store)).chains.filter(isRestorable)[0]!;

    it("continues from the archive's end if the members still have that log", async () => {
      const process = await replace(true);
      assert.ok(fixture.keys("bridge").length > 1);
      await fixture.assertReachesEnd(await firstChain());
      assert.deepEqual([await periods(), await process.metric("gaps")], [[1], 0]);
    });

    it("reports a gap if they do not, and so does the archiver after it", async () => {
      const process = await replace(false);
      await fixture.until(async () => (await process.metric("gaps")) === 1);
      process.fs.crash();
      const next = fixture.start();
      await fixture.until(async () => (await next.metric("gaps")) === 1);
      assert.deepEqual(await periods(), [2]);
    });

    it("leaves the chain of a predecessor intact that was only cut off", async () => {
      const first = await running();
      const [{ folder }] = (await readCatalog(fixture.store)).chains as [Chain];
      fixture.store.faultOf = ({ key }) => (key.startsWith(`${folder}/segment`) ? "unavailable" : undefined);
      fixture.cluster.write(30);
      const second = fixture.start();
      await fixture.until(() => second.lines.some((line) => line.startsWith("closed a gap")));
      const checks = () => fixture.store.operations.filter(({ key }) => key === `${folder}/`).length;
      const count = checks();
      endOutage();
      await fixture.until(() => checks() > count + 1);
      await writeAndArchive();
      await fixture.until(() => first.archiver.revision === fixture.cluster.log.length);
      await fixture.assertReachesEnd(await firstChain());
      assert.equal(await first.metric("bases_total"), 1);
    });

    it("writes bridges that a reader can tell from those of a forger", async () => {
      await replace(true);
      const key = fixture.keys("bridge")[0]!;
      const bytes = fixture.store.objects.get(key)!;
      const [, body] = /^[^\n]*\n[^\n]*\n(.*)$/s.exec(gunzipSync(bytes).toString("latin1"))!;
      const place = { folder: key.split("/")[0]!, name: parseObject({ key, sizeBytes: 0 })!, previous: "" };
      const forged = await sealObject(place, [Buffer.from(body!, "latin1")], { kind: "plaintext" });
      fixture.store.objects.delete(key);
      fixture.store.objects.set(forged.key, forged.bytes);
      await assert.rejects(fixture.assertReachesEnd(await firstChain()), /bridge-.* does not follow/);
    });
  });

  describe("for a copy of the archived cluster", () => {
    function copyOfCluster(reason: string = timelineReason.restore): ScriptedCluster {
      const cluster = new ScriptedCluster(fixture.clock);
      cluster.timeline = timelineOf(2, fixture.clock.wallMs(), { reason });
      return cluster;
    }
    const hasCopy = () => [...fixture.store.objects.keys()].some((key) => key.includes("-tl2222"));
    /** Starts an archiver, and lets time pass until it has ended with an error. */
    async function rejectionOf(cluster: ScriptedCluster): Promise<string> {
      let text = "";
      fixture
        .start({ cluster })
        .result.catch(({ exitCode, message, hint }) => (text = `${exitCode} ${message} ${hint}`));
      await fixture.until(() => text !== "" || hasCopy(), 100);
      assert.equal(hasCopy(), false);
      return text;
    }

    it("ends without storing anything while the original is archived, even if that is idle", async () => {
      await running();
      assert.match(
        await rejectionOf(copyOfCluster()),
        /^6 .*another cluster, with timeline 1{16}.*another path/,
      );
    });

    it("still ends after the original has died, if that was archived after the copy began", async () => {
      const original = await running();
      const copy = copyOfCluster();
      await fixture.until(
        async () => timelineEnds(await readCatalog(fixture.store))[0]!.timeMs > copy.timeline.timeMs,
      );
      original.fs.crash();
      fixture.clock.advance(3_600_000);
      assert.match(await rejectionOf(copy), /^6 .*another cluster/);
    });

    it("ends if the cluster was created empty, and names both remedies", async () => {
      (await running()).fs.crash();
      fixture.clock.advance(3_600_000);
      assert.match(
        await rejectionOf(copyOfCluster(timelineReason.bootstrap)),
        /^6 .*created empty.*archive restore.*another path/,
      );
    });

    it("waits for at most 12 seconds if the original has just died", async () => {
      (await running()).fs.crash();
      const { lines } = fixture.start({ cluster: copyOfCluster() });
      await until(() => lines.some((line) => line.startsWith("waiting")));
      fixture.clock.advance(12_000);
      await until(hasCopy);
    });

    it("does not lock out an original whose archiver was down when the copy began", async () => {
      const fs = reboot(await running());
      fixture.clock.advance(60_000);
      const copy = fixture.start({ cluster: copyOfCluster() });
      await fixture.until(() => copy.archiver.revision > 0);
      for (const options of [{ fs }, {}]) {
        fixture.cluster.write(2);
        const original = fixture.start(options);
        await fixture.until(() => original.archiver.revision === fixture.cluster.log.length);
        original.fs.crash();
      }
      const catalog = await readCatalog(fixture.store);
      assert.throws(
        () => chooseChain(catalog, { kind: "latest" }),
        /still in use after the newest had begun/,
      );
    });
  });

  it("leaves a spool in which a restore finds the writes that the archive lacks", async () => {
    const process = await running();
    const warning = async (path = "/spool") =>
      spoolWarning(process.fs, path, (await readCatalog(fixture.store)).timelines[0]!);
    assert.equal(await warning(), undefined);
    await spoolDuringOutage(process);
    fixture.store.faultOf = ({ kind }) => (kind === "put" ? "unavailable" : undefined);
    assert.match((await warning())!, /spool on this host has writes .* --spool \/spool/);
    assert.equal(await warning("/another-host"), undefined);
  });

  describe("at startup", () => {
    for (const code of ["PERMISSION_DENIED", "UNAUTHENTICATED", "UNIMPLEMENTED"]) {
      it(`ends if the cluster responds with ${code}`, async () => {
        fixture.cluster.error = clusterError(code);
        await assert.rejects(fixture.start().result, { code });
      });
    }

    for (const [reason, operation] of [
      ["storeMissing", "list"],
      ["denied", "put"],
    ] as const) {
      it(`ends if a ${operation} fails with the reason ${reason}`, async () => {
        const error = new ObjectStoreError(reason, "rejected", "");
        fixture.store.faultOf = ({ kind }) => (kind === operation ? Promise.reject(error) : undefined);
        await assert.rejects(fixture.start().result, error);
      });
    }

    it("waits for a cluster that is unreachable", async () => {
      fixture.cluster.error = clusterError("UNAVAILABLE");
      const process = fixture.start();
      await fixture.until(async () => (await process.metric('errors_total{activity="base"}')) > 2);
      fixture.cluster.error = undefined;
      await fixture.untilArchived();
    });

    it("rejects a spool that another archiver uses", async () => {
      const { fs } = await running();
      await assert.rejects(fixture.start({ fs }).result, /already using the spool \/spool/);
    });
  });
});
