/** Rotates a client's password and certificate on real servers while the client holds a lock, a session and a mirror. */

import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  type ConnectOptions,
  connect,
  type MetaStoreClient,
  prefix,
  text,
} from "../../../src/client/index.ts";
import type { CertifiedKey } from "../../../src/tls/index.ts";
import { startFakeNetwork, stopFakeNetworks } from "../../support/harness/fake-network.ts";
import { checkBuild, findProgram, ServerProcess } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { certificate, createCa } from "../../unit/tls/tls-fixture.ts";

const ttl = 15;

for (const kind of ["metastore", "etcd"] as const) {
  describe(`Credentials that are functions, against ${kind === "etcd" ? "etcd" : "MetaStore"}`, function () {
    this.timeout(240_000);
    const clients: MetaStoreClient[] = [];
    const open = (options: ConnectOptions): MetaStoreClient => {
      clients.push(connect({ timeoutMs: 60_000, ...options }));
      return clients.at(-1)!;
    };
    let server: ServerProcess;
    let ca: CertifiedKey;
    let port: number;
    let admin: MetaStoreClient;

    before(async function () {
      if (kind === "etcd") skipIf(this, findProgram("etcd") === undefined && "etcd is not on the PATH");
      else checkBuild();
      const folder = mkdtempSync(join(tmpdir(), "metastore-rotation-"));
      ca = await createCa("ca");
      // The administrator uses this certificate too.
      const own = await certificate("root", { issuer: ca });
      port = await freePort();
      const url = `https://127.0.0.1:${port}`;
      const flags = ["--listen-client-urls", url, "--advertise-client-urls", url, "--client-cert-auth"];
      for (const [flag, pem] of Object.entries({ "trusted-ca": ca.cert, cert: own.cert, key: own.key })) {
        writeFileSync(join(folder, flag), pem);
        flags.push(`--${flag}-file`, join(folder, flag));
      }
      server = await ServerProcess.prepare({ kind, folder, flags: [...flags, "--bcrypt-cost", "4"] });
      server.spawn();
      const root = { name: "root", password: "root-password" };
      admin = open({ endpoints: url, tls: { ca: ca.cert, ...own }, user: root });
      await admin.ready().catch((error) => assert.fail(`${error}\n${server.logTail()}`));
      for (const { name, password } of [root, { name: "app", password: "password-0" }]) {
        await admin.auth.userAdd(name, password);
        await admin.auth.roleAdd(name);
        await admin.auth.userGrantRole(name, name);
      }
      await admin.auth.roleGrantPermission("app", "readWrite", prefix("app/"));
      await admin.auth.enable();
    });
    after(async () => {
      for (const client of clients) client.destroy();
      stopFakeNetworks();
      await server?.kill();
      if (server) rmSync(server.folder, { recursive: true, force: true });
    });

    it("keep a lock, a session, a watch and a mirror through changes of the password and the certificate", async () => {
      const network = await startFakeNetwork(port);
      const first = await certificate("app", { issuer: ca, endWallMs: Date.now() + 20_000 });
      let supplyKey = (): CertifiedKey | Promise<CertifiedKey> => first;
      let supplyPassword = (): string | Promise<string> => "password-0";
      let passwordCalls = 0;
      const client = open({
        endpoints: network.endpoint,
        namespace: "app/",
        tls: async () => ({ ca: ca.cert, ...(await supplyKey()) }),
        user: {
          name: "app",
          password: () => {
            passwordCalls += 1;
            return supplyPassword();
          },
        },
      });
      const lock = await client.lock("job", { ttl });
      await client.session({ ttl }).register("services/a", "up");
      const registered = await admin.get("app/services/a");
      const mirror = await client.mirror("flags/", text);
      const watcher = client.watch("flags/step");
      const watched: string[] = [];
      watcher.on("event", ({ kv }) => watched.push(kv.string()));
      await watcher.created;

      const steps: string[] = [];
      const assertWorks = async (step: string): Promise<void> => {
        steps.push(step);
        await lock.put("flags/step", step);
        await until(
          () => mirror.get("step") === step && watched.includes(step),
          `the client has seen "${step}"`,
        );
        // This renewal shares the stream of the lock's and the session's renewals.
        await client.leases.keepAliveOnce(registered!.lease);
        assert.equal(lock.signal.reason, undefined, step);
      };
      const changePassword = (password: string) => admin.auth.userChangePassword("app", password);
      /** Invalidates the client's token without changing the password. */
      const revokeToken = () => changePassword("password-2");
      const reconnect = async (): Promise<void> => {
        const created = once(watcher, "created");
        network.resetAll();
        await created;
      };

      await changePassword("password-1");
      const callsBefore = passwordCalls;
      const waiting = assertWorks("the server's password changed first");
      await until(() => passwordCalls >= callsBefore + 3, "the old password was rejected repeatedly");
      supplyPassword = () => "password-1";
      await waiting;

      supplyPassword = () => "password-2";
      await changePassword("password-1");
      await assertWorks("the function's password changed first");
      await changePassword("password-2");
      await assertWorks("the server's password followed");

      const second = await certificate("app", { issuer: ca });
      for (const [step, misbehave] of [
        ["the functions throw", () => Promise.reject(new Error("the secret store is down"))],
        ["the functions hang", () => new Promise<never>(() => undefined)],
      ] as const) {
        supplyKey = () => second;
        await reconnect();
        supplyKey = supplyPassword = misbehave;
        await revokeToken();
        await reconnect();
        await assertWorks(step);
      }
      supplyPassword = () => "password-2";

      supplyKey = () => ({ cert: second.cert, key: first.key });
      await reconnect();
      await assertWorks("the certificate does not match the key");

      supplyKey = () => first;
      const expiresWallMs = Date.parse(new X509Certificate(first.cert).validTo) + 1_000;
      await until(() => Date.now() > expiresWallMs, "the first certificate has expired");
      let rejections = 0;
      watcher.on("disconnected", () => rejections++);
      const reconnected = reconnect();
      await until(() => rejections >= 3, "the expired certificate was rejected");
      supplyKey = () => second;
      await reconnected;
      await assertWorks("the certificate had expired");

      assert.deepEqual(watched, steps);
      assert.equal((await admin.get("app/services/a"))?.revision, registered!.revision);
    });
  });
}
