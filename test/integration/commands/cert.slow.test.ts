import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { get } from "node:https";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createSecureContext } from "node:tls";
import { freePorts } from "../../support/harness/index.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, startCli, temporaryFolder } from "../support/cli-process.ts";

describe("metastore cert", function () {
  this.timeout(60_000);
  after(cleanUp);

  it("creates certificates, and exits with 10 if one expires soon", async () => {
    const dir = join(temporaryFolder(), "certificates");
    const run = async (...args: string[]): Promise<[number | null, string]> => {
      const { exitCode, stdout, stderr } = await metastore(["cert", ...args]);
      return [exitCode, String(stdout) + stderr];
    };
    const [made, text] = await run("init", "n1=10.0.0.1", "admin", "--days", "20", "--dir", dir);
    assert.equal(made, 0, text);
    assert.match(text, /n1\.pem +\S+n1\.key +10\.0\.0\.1 +\d{4}-\d\d-\d\d$/m);
    const [twice, errorText] = await run("init", "n1=10.0.0.1", "--dir", dir);
    assert.equal(twice, 2);
    assert.match(errorText, /--overwrite/);
    const [soon, table] = await run("status", dir);
    assert.equal(soon, 10);
    assert.match(table, /^\S+n1\.pem +n1 +10\.0\.0\.1 +\S+ +\d+ days$/m);
    assert.equal((await run("status", dir, "--within", "10d"))[0], 0);
    writeFileSync(join(dir, "old.pem"), "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
    assert.match((await run("status", dir))[1], /^Error: \S+old\.pem contains a corrupt certificate: /);
  });

  it("exports a certificate that a member accepts, until a revocation closes its connections", async () => {
    const dir = temporaryFolder();
    const file = (name: string): string => join(dir, name);
    const cert = async (...args: string[]): Promise<string> => {
      const { exitCode, stdout, stderr } = await metastore(["cert", ...args]);
      assert.equal(exitCode, 0, stderr);
      return String(stdout);
    };
    await cert("init", "n1=127.0.0.1", "alice", "--dir", dir);
    const passphrase = (await cert("export", "alice", "--dir", dir)).trim();
    const pfx = readFileSync(file("alice.p12"));
    assert.equal(statSync(file("alice.p12")).mode & 0o777, 0o600);
    assert.throws(() => createSecureContext({ pfx, passphrase: "" }), /mac verify failure/);

    const [port, peerPort] = await freePorts(2);
    const url = `https://127.0.0.1:${port}`;
    const member = await startCli([
      ...["serve", "--data-dir", file("data"), "--listen-client-urls", url],
      ...["--listen-peer-urls", `http://127.0.0.1:${peerPort}`],
      ...["--cert-file", file("n1.pem"), "--key-file", file("n1.key")],
      ...["--trusted-ca-file", file("ca.pem"), "--client-crl-file", file("ca.crl")],
    ]);
    await member.prints("serving the etcd API");
    const ca = readFileSync(file("ca.pem"));
    const watch = async (identity: object) => {
      const [response] = await once(get(`${url}/v1/watch/a`, { ca, agent: false, ...identity }), "response");
      assert.equal(response.statusCode, 200);
      return response.on("error", () => {}).resume();
    };
    const events = await watch({ pfx, passphrase });
    const session = connectHttp2(url, { ca, pfx, passphrase }).on("error", () => {});
    await once(session, "remoteSettings");
    const closed = [events, session].map((each) => new Promise((resolve) => each.once("close", resolve)));

    // The open connections use a certificate that this renewal replaces.
    await cert("init", "alice", "--overwrite", "--dir", dir);
    assert.match(await cert("revoke", "alice", "--dir", dir), /^Revoked 2 certificates of alice in /);
    await Promise.all(closed);
    await assert.rejects(watch({ pfx, passphrase }), { code: /ECONNRESET|EPIPE/ });
    assert.match(await cert("status", dir), /^\S+alice\.pem +alice +- +\S+ +revoked$/m);

    await cert("init", "alice", "--overwrite", "--dir", dir);
    (await watch({ cert: readFileSync(file("alice.pem")), key: readFileSync(file("alice.key")) })).destroy();
  });

  it("leaves no temporary file and no key without its certificate when interrupted by SIGTERM", async () => {
    const owners = Array.from({ length: 100 }, (_, index) => `n${index}`);
    const program = join(await buildCli(), "bin", "run.js");
    for (const last of ["n1.key", "n5.key"]) {
      const dir = join(temporaryFolder(), "certificates");
      const words = [program, "cert", "init", ...owners, "--dir", dir];
      const child = spawn(process.execPath, words, { stdio: "ignore" });
      const over = once(child, "exit");
      while (!existsSync(join(dir, last)) && child.exitCode === null) await sleep(1);
      child.kill("SIGTERM");
      assert.deepEqual(await over, [null, "SIGTERM"]);
      const files = readdirSync(dir);
      assert.deepEqual(
        files.filter((name) => !/\.(key|pem|gitignore)$|^ca\.(crl|issued)$/.test(name)),
        [],
      );
      for (const name of files) assert.ok(files.includes(name.replace(/key$/, "pem")), name);
    }
  });
});
