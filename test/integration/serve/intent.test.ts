import assert from "node:assert/strict";
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { freePorts } from "../../support/harness/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import { metastoreCommand } from "../../support/harness/program.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, startCli, startProgram, temporaryFolder } from "../support/cli-process.ts";

const READY = "serving the etcd API";
const anyPorts = ["--grpc-addr=127.0.0.1:0", "--listen-peer-urls=http://127.0.0.1:0"];

describe("A member with ETCD_ROOT_PASSWORD", function () {
  this.timeout(120_000);
  const password = "correct horse";
  const env = { ETCD_ROOT_PASSWORD: password };
  afterEach(cleanUp);

  it("rejects anonymous clients from its first response if three members start together, and logs no password", async () => {
    const ports = await freePorts(6);
    const cluster = [0, 1, 2].map((i) => `n${i}=http://127.0.0.1:${ports[i + 3]}`).join();
    const members = await Promise.all(
      [0, 1, 2].map((i) =>
        startCli(
          [
            ...["serve", `--name=n${i}`, `--initial-cluster=${cluster}`, `--data-dir=${temporaryFolder()}`],
            `--initial-advertise-peer-urls=http://127.0.0.1:${ports[i + 3]}`,
            ...[`--grpc-addr=127.0.0.1:${ports[i]}`, "--log-level=debug"],
          ],
          env,
        ),
      ),
    );
    await Promise.all(
      ports.slice(0, 3).map(async (port) => {
        let status = 0;
        await untilSucceeds(async () => {
          ({ status } = await fetch(`http://127.0.0.1:${port}/v1/keys/a`));
        }, 90_000);
        assert.equal(status, 401);
      }),
    );
    const client = connect({
      endpoints: `127.0.0.1:${ports[0]}`,
      user: { name: "root", password },
      timeoutMs: 30_000,
    });
    await client.kv.put("a", "1").finally(() => client.destroy());
    for (const { output } of members) assert.doesNotMatch(output, /horse|ROOT_PASSWORD/);
  });

  it("does not start in an existing cluster without authentication", async () => {
    const args = ["serve", ...anyPorts, `--data-dir=${temporaryFolder()}`];
    const open = await startCli(args);
    await open.prints(READY);
    await open.kill("SIGTERM");
    const member = await startCli(args, env);
    assert.equal(await member.exited, 2);
    assert.match(member.output, /ETCD_ROOT_PASSWORD is set, but authentication is off/);
    assert.doesNotMatch(member.output, /serving client traffic/);
  });

  it("warns after a restart only if the variable has changed", async () => {
    const args = ["serve", ...anyPorts, `--data-dir=${temporaryFolder()}`];
    for (const given of [password, password, "another"]) {
      const member = await startCli(args, { ETCD_ROOT_PASSWORD: given });
      await member.prints(READY);
      await member.kill("SIGTERM");
      assert.equal(member.output.includes("root has another password"), given !== password);
    }
  });
});

describe("A member without --data-dir", function () {
  this.timeout(120_000);
  afterEach(cleanUp);

  it("does not start empty next to NAME.etcd, and only warns once it has data of its own", async () => {
    const cwd = temporaryFolder();
    mkdirSync(join(cwd, "n1.etcd", "member"), { recursive: true });
    const root = await buildCli();
    const start = (...flags: string[]) =>
      startProgram(metastoreCommand(["serve", "--name=n1", ...anyPorts, ...flags], root), { cwd });
    const rejected = start();
    assert.equal(await rejected.exited, 2);
    assert.match(rejected.output, /etcd would use the data in n1\.etcd/);
    assert.deepEqual(readdirSync(cwd), ["n1.etcd"]);
    for (const flags of [["--data-dir=n1.metastore"], []]) {
      const member = start(...flags);
      await member.prints(READY);
      await member.kill("SIGTERM");
      assert.equal(member.output.includes("n1.etcd"), flags.length === 0);
    }
  });

  it("does not start empty under a new name next to the data of a stopped member, unless --data-dir says so", async () => {
    const cwd = temporaryFolder();
    const root = await buildCli();
    const start = (...flags: string[]) =>
      startProgram(metastoreCommand(["serve", ...anyPorts, ...flags], root), { cwd });
    const first = start("--name=a");
    await first.prints(READY);
    const neighbour = start("--name=neighbour");
    await neighbour.prints(READY);
    await first.kill("SIGTERM");
    const renamed = start("--name=b");
    assert.equal(await renamed.exited, 2);
    assert.match(renamed.output, /a\.metastore contains the data of a member.*--data-dir a\.metastore/s);
    assert.deepEqual(readdirSync(cwd).sort(), ["a.metastore", "neighbour.metastore"]);
    for (const flags of [["--data-dir=b.metastore"], []]) {
      const member = start("--name=b", ...flags);
      await member.prints(READY);
      await member.kill("SIGTERM");
    }
  });
});
