/** Runs the commands of the Helm chart's hooks against member processes, while clients write. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type ConnectOptions, connect, type MetaStoreClient } from "../../../../src/client/index.ts";
import { cleanUp, metastore, startCli, temporaryFolder } from "../../../integration/support/cli-process.ts";
import { until, untilSucceeds } from "../../../support/harness/polling.ts";
import { freePorts } from "../../../support/harness/ports.ts";
import type { Program } from "../../../support/harness/program.ts";
import { Writers } from "./writers.ts";

type Scheme = "http" | "https";
type Env = Record<string, string>;

const root = { METASTORE_USER: "root", METASTORE_PASSWORD: "the root password" };

for (const engine of ["memory", "rocksdb"]) {
  describe(`The commands of deployment hooks, with the ${engine} engine`, function () {
    this.timeout(300_000);
    let folder: string;
    let ports: number[];
    let processes: Program[];
    let clients: MetaStoreClient[];
    let writers: Writers | undefined;

    const clientUrl = (index: number, scheme: Scheme = "http") => `${scheme}://127.0.0.1:${ports[2 * index]}`;
    const peerUrl = (index: number) => `http://127.0.0.1:${ports[2 * index + 1]}`;
    const file = (name: string) => join(folder, name);

    beforeEach(() => {
      [folder, processes, clients, writers] = [temporaryFolder(), [], [], undefined];
    });
    afterEach(async () => {
      await writers?.stop();
      for (const client of clients) client.destroy();
      await Promise.all(processes.map((each) => each.kill()));
      cleanUp();
    });

    async function startMember(index: number, schemes: readonly Scheme[] = ["http"]): Promise<void> {
      const all = Array.from({ length: ports.length / 2 }, (_, each) => `db-${each}=${peerUrl(each)}`);
      const tls = {
        "cert-file": file("db.pem"),
        "key-file": file("db.key"),
        "trusted-ca-file": file("ca.pem"),
      };
      const flags = {
        name: `db-${index}`,
        storage: engine,
        "data-dir": file(`db-${index}`),
        "bcrypt-cost": 4,
        "initial-cluster": all.join(","),
        "initial-advertise-peer-urls": peerUrl(index),
        "listen-peer-urls": peerUrl(index),
        "listen-client-urls": schemes.map((scheme) => clientUrl(index, scheme)).join(","),
        "advertise-client-urls": clientUrl(index, schemes.at(-1)),
        ...(schemes.includes("https") ? { ...tls, "client-cert-auth": true } : {}),
      };
      const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
      processes[index] = await startCli(["serve", ...args]);
    }

    async function startMembers(count: number, schemes?: readonly Scheme[]): Promise<void> {
      ports = await freePorts(2 * count);
      for (let index = 0; index < count; index++) await startMember(index, schemes);
      await expectExit(0, `cluster health --members ${count} --wait 2m`);
    }

    async function startWriters(count: number): Promise<void> {
      writers = Writers.start(2, Array.from({ length: count }, (_, index) => clientUrl(index)).join(","));
      await writers.waitForProgress();
    }

    async function assertWritesKept(): Promise<void> {
      await writers!.waitForProgress();
      assert.deepEqual(await writers!.findLostWrites(), []);
    }

    /** Runs a command, by default against the first member in plain text, and returns its output. */
    async function expectExit(code: number, command: string, env: Env = {}): Promise<string> {
      const { exitCode, stdout, stderr } = await metastore(command.split(" "), {
        env: { METASTORE_ENDPOINTS: clientUrl(0), METASTORE_TIMEOUT: "20s", ...env },
      });
      assert.equal(exitCode, code, `${command}: ${stdout}${stderr}`);
      return `${stdout}${stderr}`;
    }

    function clientOf(options: ConnectOptions = {}): MetaStoreClient {
      clients.push(connect({ endpoints: clientUrl(0), timeoutMs: 20_000, ...options }));
      return clients.at(-1)!;
    }

    async function memberNames(): Promise<string> {
      const { members } = await clientOf().cluster.memberList();
      return members
        .map(({ name }) => name)
        .sort()
        .join(" ");
    }

    async function createCertificates(): Promise<Env> {
      const { exitCode } = await metastore(["cert", "init", "db=127.0.0.1", "root", "--dir", folder]);
      assert.equal(exitCode, 0);
      return {
        METASTORE_CACERT: file("ca.pem"),
        METASTORE_CERT: file("root.pem"),
        METASTORE_KEY: file("root.key"),
      };
    }

    it("shrink from five members to three only once those that stay are healthy, although one that leaves is down", async () => {
      await startMembers(5);
      await startWriters(5);
      await processes[1]!.kill();
      await untilSucceeds(memberNames);
      assert.match(
        await expectExit(9, "cluster resize 3 --wait 0"),
        /db-1 \(\w+\) is unhealthy at .*--force/s,
      );
      assert.match(await expectExit(9, "cluster health --members 5"), /db-1 \(\w+\) is unhealthy/);
      assert.match(await expectExit(0, "cluster resize 5 --force"), /ignored as requested: db-1/);
      await startMember(1);
      assert.match(
        await expectExit(0, "cluster resize 3 --check --wait 2m"),
        /would remove db-4.*\nwould remove db-3/,
      );
      assert.match(await expectExit(9, "cluster health --members 3"), /the member list has 5/);
      assert.equal(await memberNames(), "db-0 db-1 db-2 db-3 db-4");

      await untilSucceeds(() => expectExit(0, "leader move db-4"));
      await processes[3]!.kill();
      const endpoints = { METASTORE_ENDPOINTS: `${clientUrl(4)},${clientUrl(0)}` };
      const printed = await expectExit(0, "cluster resize 3 --wait 2m", { ...root, ...endpoints });
      assert.match(
        printed,
        /^removed db-3 .*\nremoved db-4 .*\nhealthy members that stay: db-0, db-1, db-2\n$/,
      );
      await expectExit(0, "cluster health --members 3 --wait 1m");
      await assertWritesKept();
    });

    it("finish a resize that was killed after its first removal, and remove a leftover learner", async () => {
      await startMembers(3);
      await startWriters(3);
      const { cluster } = clientOf();
      await untilSucceeds(() => cluster.memberAdd(["http://db-3.invalid:2380"], { learner: true }));
      assert.match(await expectExit(9, "cluster resize 5 --wait 0"), /is a learner/);
      const killed = await startCli(["cluster", "resize", "1", "--endpoints", clientUrl(0)]);
      await until(async () => (await cluster.memberList()).members.length < 4, "the first removal");
      await killed.kill();
      await expectExit(0, "cluster resize 1 --wait 2m");
      assert.equal(await memberNames(), "db-0");
      assert.equal(await expectExit(0, "cluster resize 1"), "healthy members that stay: db-0\n");
      await assertWritesKept();

      await writers!.stop();
      await processes[0]!.kill();
      await expectExit(4, "cluster resize 1 --wait 0 --force");
      assert.match(
        await expectExit(0, "cluster resize 1 --wait 0 --force --if-reachable"),
        /no member was checked or removed/,
      );
    });

    it("report a member whose health changes during --steady, although --except-last accepts each state", async () => {
      await startMembers(3);
      await expectExit(0, "cluster resize 3 --except-last --steady 1s");
      let isDone = false;
      const steady = expectExit(9, "cluster resize 3 --except-last --steady 1h --wait 0").finally(() => {
        isDone = true;
      });
      while (!isDone) {
        await processes[2]!.kill("SIGTERM");
        await expectExit(9, "cluster health --members 3");
        await startMember(2);
        await expectExit(0, "cluster health --members 3 --wait 2m");
      }
      assert.match(await steady, /not steady: .*db-2 \(\w+\) unhealthy/);
    });

    it("pass while a NOSPACE alarm is active, so that an upgrade can raise the quota", async () => {
      await startMembers(1);
      const { members } = await clientOf().cluster.memberList();
      const alarm = { action: "ACTIVATE", memberID: `${members[0]!.id}`, alarm: "NOSPACE" };
      await fetch(`${clientUrl(0)}/v3/maintenance/alarm`, { method: "POST", body: JSON.stringify(alarm) });
      assert.match(await expectExit(9, "cluster health"), /NOSPACE/);
      await expectExit(0, "cluster resize 1");
      assert.match(await expectExit(0, "cluster health --members 1"), /NOSPACE alarm is active/);
    });

    it("pass at every stage of adding client TLS, while plain-text clients keep writing", async () => {
      const certificates = await createCertificates();
      await startMembers(3);
      await startWriters(3);
      const tlsOnly = { ...certificates, ...root, METASTORE_ENDPOINTS: clientUrl(0, "https") };
      const both = { ...tlsOnly, METASTORE_ENDPOINTS: `${clientUrl(0, "https")},${clientUrl(0)}` };
      assert.match(await expectExit(4, "cluster resize 3 --wait 0", tlsOnly), /does not use TLS/);
      await expectExit(0, "cluster resize 3", both);
      for (const index of [0, 1, 2]) {
        // A command with only TLS endpoints must not follow a member's http:// URL.
        if (index === 2)
          assert.match(await expectExit(9, "cluster resize 3 --wait 0", tlsOnly), /db-2 .*does not use TLS/);
        await processes[index]!.kill("SIGTERM");
        await startMember(index, ["http", "https"]);
        await expectExit(0, "cluster health --members 3 --wait 2m", both);
        await assertWritesKept();
      }
      // The members now advertise https://, and the hook of a rollback has no certificates.
      await expectExit(0, "cluster resize 3");
      await expectExit(0, "cluster resize 3", tlsOnly);
    });

    it("enable authentication once, and keep the root password from then on", async () => {
      const certificates = await createCertificates();
      await startMembers(1, ["http", "https"]);
      const tls = { ...certificates, METASTORE_ENDPOINTS: clientUrl(0, "https") };
      await expectExit(2, "auth enable --create-root");
      await expectExit(2, "auth enable --create-root --user root:");
      await clientOf().auth.userAdd("root", undefined);
      assert.match(
        await expectExit(0, "auth enable --create-root", root),
        /replacing the existing user root/,
      );
      assert.equal(await expectExit(0, "auth enable --create-root", root), "authentication is enabled\n");
      // The certificate's common name is root, which would be enough to change the password.
      const other = { ...tls, ...root, METASTORE_PASSWORD: "another password" };
      assert.match(await expectExit(5, "auth enable --create-root", other), /different password/);
      await expectExit(0, "cluster resize 1", root);
      await expectExit(0, "cluster health --members 1", tls);
      assert.match(await expectExit(5, "cluster resize 1 --wait 1h"), /metastore auth disable/);

      await expectExit(0, "auth disable", root);
      await expectExit(0, "auth enable --create-root", other);
      await expectExit(5, "user list", root);
    });

    it("give a plain-text connection no identity on a port that requires client certificates for TLS", async () => {
      await createCertificates();
      await startMembers(1, ["http", "https"]);
      await expectExit(0, "auth enable --create-root", root);
      const [ca, cert, key] = ["ca.pem", "root.pem", "root.key"].map((name) => readFileSync(file(name)));
      const endpoints = clientUrl(0, "https");
      await clientOf({ endpoints, tls: { ca: ca!, cert: cert!, key: key! } }).put("k", "v");
      await assert.rejects(clientOf().put("k", "v"), { etcdCode: "userEmpty" });
      const response = await fetch(`${clientUrl(0)}/v3/kv/range`, { method: "POST", body: '{"key":"aw=="}' });
      assert.match(await response.text(), /user name is empty/);
      const withoutCertificate = clientOf({ endpoints, tls: { ca: ca! }, maxRetryRounds: 1 });
      await assert.rejects(withoutCertificate.auth.status(), { code: "UNAVAILABLE" });
    });
  });
}
