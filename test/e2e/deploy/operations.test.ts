/**
 * Runs the operations of docs/operations/kubernetes.md on containers with the chart's commands, environment, probes
 * and limits, while a client writes. The tests of a suite build on each other.
 */
import assert from "node:assert/strict";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { NAMESPACE } from "./chart.ts";
import { buildImage, missingContainerSupport } from "./image.ts";
import { Network } from "./network.ts";
import { clientHost, Release } from "./release.ts";
import { missingPrograms, run, waitUntil } from "./tools.ts";

const PASSWORD = "a $ecret's\n";
const secureSettings = [
  "tls.enabled=true",
  "auth.enabled=true",
  "auth.rootPasswordSecret=root",
  "storage.engine=rocksdb",
];
const commonSettings = [
  "resources.limits.memory=512Mi",
  "backup.enabled=true",
  "backup.existingClaim=backups",
  "backup.keep=2",
];

/** Writes the TLS secrets under their default names. Returns the client's options for TLS and authentication. */
async function createSecrets(folder: string, gateway: string) {
  const hosts = [`*.metastore-headless.${NAMESPACE}.svc.cluster.local`, clientHost, gateway];
  const file = (name: string): string => join(folder, "certificates", name);
  await run(process.execPath, "bin/run.js", "cert", "init", `member=${hosts}`, "admin", "--dir", file(""));
  for (const [role, name, ca] of [
    ["server", "member", "ca"],
    ["peer", "member-peer", "peer-ca"],
    ["client", "admin", "ca"],
  ]) {
    const secret = join(folder, `metastore-${role}-tls`);
    mkdirSync(secret);
    for (const [key, source] of Object.entries({
      "tls.crt": `${name}.pem`,
      "tls.key": `${name}.key`,
      "ca.crt": `${ca}.pem`,
    }))
      writeFileSync(join(secret, key), readFileSync(file(source)));
  }
  const read = (name: string): Buffer => readFileSync(file(name));
  return {
    tls: { ca: read("ca.pem"), cert: read("admin.pem"), key: read("admin.key") },
    user: { name: "root", password: PASSWORD },
  };
}

/** Writes new keys continuously, and remembers which writes were acknowledged. */
class Writer {
  readonly acknowledged: string[] = [];
  readonly #client: MetaStoreClient;
  readonly #writing: Promise<void>;
  #isStopped = false;

  constructor(client: MetaStoreClient, prefix: string) {
    this.#client = client;
    this.#writing = this.#write(prefix);
  }

  async #write(prefix: string): Promise<void> {
    for (let number = 0; !this.#isStopped; number++) {
      const key = `${prefix}/${number}`;
      // A write that fails may or may not have been applied, so it is not checked.
      await this.#client.kv.put(key, key).then(
        () => this.acknowledged.push(key),
        () => {},
      );
      await sleep(20);
    }
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#writing;
  }
}

for (const isSecure of [false, true]) {
  describe(`A cluster deployed from the Helm chart ${isSecure ? "with TLS, authentication and RocksDB" : "with the default settings"}`, function () {
    this.timeout(1_800_000);
    this.bail(true);
    let folder: string;
    let network: Network;
    let release: Release;
    let client: MetaStoreClient;
    let writer: Writer;

    before(async function () {
      skipIf(this, missingContainerSupport() || missingPrograms("helm"));
      const image = await buildImage();
      folder = mkdtempSync(join(tmpdir(), "metastore-release-"));
      network = new Network(folder, [clientHost]);
      await network.open();
      release = new Release({ image, network, folder, readSecret: () => PASSWORD });
      await release.open();
      const credentials = isSecure ? await createSecrets(folder, network.gateway) : {};
      client = connect({ endpoints: `${network.gateway}:2379`, ...credentials });
      writer = new Writer(client, "key");
      await release.configure(...commonSettings, ...(isSecure ? secureSettings : []));
    });

    afterEach(function () {
      if (this.currentTest?.state !== "failed") return;
      for (const { name, containers } of release.history)
        for (const { output } of containers) console.log(`=== ${name}\n${output.slice(-4_000)}`);
    });

    after(async () => {
      if (network === undefined) return;
      await writer?.stop();
      client?.destroy();
      await release?.close();
      await network.close();
      rmSync(folder, { recursive: true });
    });

    const exec = (ordinal: number, ...command: string[]) =>
      release.pods.get(ordinal)!.container.exec(...command);

    async function memberIds(): Promise<Map<string, bigint>> {
      return new Map((await client.cluster.memberList()).members.map(({ name, id }) => [name, id]));
    }

    /** Checks that every pod is a voting member, holds all of `keys`, and has not crashed or failed a probe. */
    async function assertIntact(keys?: readonly string[]): Promise<void> {
      await release.available();
      const countBefore = writer.acknowledged.length;
      await waitUntil("writes succeed", () => writer.acknowledged.length > countBefore + 10);
      const { members } = await client.cluster.memberList();
      assert.deepEqual(
        members.map(({ name, isLearner }) => [name, isLearner]).sort(),
        release.ordinals.map((ordinal) => [`metastore-${ordinal}`, false]),
      );
      const expected = [...(keys ?? writer.acknowledged)];
      for (const [ordinal, pod] of release.pods) {
        const endpoint = members.find(({ name }) => name === pod.name)!.clientUrls[0]!;
        const output = await exec(
          ordinal,
          "metastore",
          "get",
          "key/",
          "--prefix",
          "--keys-only",
          "--endpoints",
          endpoint,
        );
        const stored = new Set(output.split("\n"));
        assert.deepEqual(
          expected.filter((key) => !stored.has(key)),
          [],
          `${pod.name} has lost writes`,
        );
        // A joining member exits if another pod has just changed the membership. Its next start tries again.
        for (const exited of pod.containers.slice(0, -1))
          assert.match(exited.output, /member count is unequal/, `${pod.name} was restarted`);
      }
      console.log(`      all ${expected.length} acknowledged writes are on ${members.length} members`);
    }

    /** Waits until each pod has tried twice more to join, and checks that none of them has started a member. */
    async function assertWaiting(ordinals: readonly number[]): Promise<void> {
      const attempts = (ordinal: number) =>
        release.pods.get(ordinal)!.container.output.split("cannot join").length;
      for (const [ordinal, before] of ordinals.map((each) => [each, attempts(each)] as const)) {
        const hasData = () => existsSync(join(release.volumeOf(ordinal), "data"));
        await waitUntil(`pod ${ordinal} has retried`, () => hasData() || attempts(ordinal) >= before + 2);
        assert.ok(!hasData(), `pod ${ordinal} has started a member`);
      }
    }

    it("starts with three members", async () => {
      await release.upgrade();
      await assertIntact();
      assert.match(await exec(0, "metastore", "cluster", "status", "--once"), /metastore-2/);
      await waitUntil(
        "authentication is as configured",
        async () => (await client.auth.status()).isEnabled === isSecure,
      );
    });

    it("restarts one member at a time for an upgrade, and derives the quota from the new memory limit", async () => {
      const before = await memberIds();
      await release.upgrade("resources.limits.memory=384Mi");
      await assertIntact();
      assert.deepEqual(await memberIds(), before);
      const metrics = await (await fetch(`http://${release.pods.get(0)!.host.address}:2381/metrics`)).text();
      const quotaBytes = Number(/^etcd_server_quota_backend_bytes (.*)$/m.exec(metrics)?.[1]);
      assert.equal(quotaBytes / 2 ** 20, isSecure ? 2_048 : 40);
    });

    it("replaces a member whose volume is lost with a member that has a new id", async () => {
      const before = await memberIds();
      await release.delete([0], "KILL");
      release.deleteVolumes([0]);
      await release.create([0]);
      await assertIntact();
      assert.notEqual((await memberIds()).get("metastore-0"), before.get("metastore-0"));
    });

    it("does not bootstrap a second cluster if the first pod starts with an empty volume while the others are down", async () => {
      await release.delete([0, 1, 2], "KILL");
      release.deleteVolumes([0]);
      await release.create([0]);
      await assertWaiting([0]);
      // Together with pod 1, pod 0 would be a majority if it were allowed to vote.
      await release.create([1]);
      await assertWaiting([0]);
      assert.equal(release.pods.get(1)!.readySinceMs, undefined);
      await release.create([2]);
      await assertIntact();
    });

    it("grows to five members without restarting the first three", async () => {
      const podCount = release.history.length;
      await release.upgrade("replicas=5");
      await assertIntact();
      assert.equal(release.history.length, podCount + 2);
    });

    for (const signal of ["TERM", "KILL"] as const) {
      it(`recovers after all pods are stopped with SIG${signal}`, async () => {
        await release.delete(release.ordinals, signal);
        await release.create(release.ordinals);
        await assertIntact();
      });
    }

    it("replaces two of five members whose volumes are lost together", async () => {
      await release.delete([1, 3], "KILL");
      release.deleteVolumes([1, 3]);
      await release.create([1, 3]);
      await assertIntact();
    });

    it("shrinks to three members", async () => {
      for (const ordinal of [4, 3]) {
        const name = `metastore-${ordinal}`;
        // The command can fail although it has taken effect, so the member list decides.
        await waitUntil(`${name} is removed`, async () => {
          if (!(await memberIds()).has(name)) return true;
          await exec(0, "metastore", "member", "remove", name).catch((error) => console.log(error.message));
          return false;
        });
        await release.upgrade(`replicas=${ordinal}`);
        release.deleteVolumes([ordinal]);
      }
      await assertIntact();
    });

    it("does not bootstrap again if most volumes are empty and the pod that still has data is down", async () => {
      for (let count = 0; count < 2; count++) await release.runBackup();
      await writer.stop();
      await release.runBackup();
      await release.delete([0, 1, 2], "KILL");
      release.deleteVolumes([0, 1]);
      await release.create([0, 1]);
      await assertWaiting([0, 1]);
      assert.deepEqual(await release.delete([0, 1], "TERM"), [143, 143]);
    });

    it("waits for a restore if all volumes are lost and the chart sets bootstrap=false, and recovers from the latest backup", async () => {
      const backups = readdirSync(join(folder, "backups")).sort();
      assert.equal(backups.length, 2);
      release.deleteVolumes([0, 1, 2]);
      await release.configure("bootstrap=false");
      await release.create([0, 1, 2]);
      await assertWaiting([1, 2, 0]);
      const copy = join(release.volumeOf(0), "backup.snap");
      copyFileSync(join(folder, "backups", backups.at(-1)!), copy);
      chmodSync(copy, 0o644);
      await exec(
        0,
        "sh",
        "-c",
        "metastore snapshot restore - --data-dir /var/lib/metastore/data < backup.snap",
      );
      const keys = writer.acknowledged;
      writer = new Writer(client, "after-restore");
      await assertIntact(keys);
    });
  });
}
