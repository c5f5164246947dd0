import assert from "node:assert/strict";
import { createWriteStream, existsSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { allKeys, connect, type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { findProgram, ServerProcess } from "../../support/harness/index.ts";
import { until, untilEqual } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";
import { cliCommand, killBackground, linesOf, startInBackground } from "./support.ts";

/** Logs its variables. Its processes hold a file lock, so it logs "overlap" if any of an earlier copy still runs. */
const service = `exec 9>running; flock -n 9 || echo overlap >>starts
eval "$SETUP"
echo "$A $B" >>starts
while :; do sleep 0.05; done`;

for (const kind of ["metastore", "etcd"] as const) {
  describe(`metastore run, against ${kind}`, function () {
    this.timeout(120_000);
    let server: ServerProcess;
    let client: MetaStoreClient;
    let cli: string;
    let folder: string;

    before(async function () {
      skipIf(this, process.platform !== "linux" && "requires Linux");
      skipIf(
        this,
        kind === "etcd" && !(findProgram("etcd") && findProgram("etcdutl")) && "etcd is not on the PATH",
      );
      cli = (await cliCommand()).map((word) => `"${word}"`).join(" ");
      const flags = ["--bcrypt-cost=4", "--auth-token-ttl=1"];
      server = await ServerProcess.start({ kind, folder: temporaryFolder(), flags });
      client = connect({ endpoints: server.endpoint, timeoutMs: 30_000 });
    });
    beforeEach(async () => {
      folder = temporaryFolder();
      writeFileSync(join(folder, "service"), service);
      await client.kv.delete(allKeys);
      await put({ "app/a": "1", "app/b": "1" });
    });
    afterEach(killBackground);
    after(async () => {
      client?.destroy();
      await server?.kill();
      cleanUp();
    });

    const sh = (line: string, env: Record<string, string> = {}) =>
      startInBackground(
        ["bash", "--norc", "-c", line],
        { METASTORE_ENDPOINTS: server.endpoint, METASTORE_TIMEOUT: "30s", ...env },
        folder,
      );
    const run = (words: string, env?: Record<string, string>) => sh(`exec ${cli} run ${words}`, env);
    const put = (keys: Record<string, string | Buffer>) =>
      client.txn({ then: Object.entries(keys).map(([key, value]) => op.put(key, value)) });
    const starts = (...expected: string[]) => untilEqual(() => linesOf(join(folder, "starts")), expected);
    const hasEnded = () => sh("flock running true").succeed();

    it("gives the command the keys of all prefixes, its stdin and its exit code", async () => {
      await put({ "base/a": "0", "base/db/host": '$(id) "é"\n', "base/dark-mode": "" });
      await client.put("app/leased", "1", { ttl: 600 });
      const command = `sh -c 'printf "%s|" "$A" "$B" "$C" "$DB_HOST" "\${DARK_MODE-unset}" "\${LEASED-unset}"; cat; exit 42'`;
      const program = run(`base/ app/ -- ${command} --help`, { B: "inherited", C: "inherited" });
      program.process.stdin.end("input");
      assert.equal(await program.exited, 42);
      assert.equal(program.output, '1|1|inherited|$(id) "é"\n||unset|input');
    });

    it("restarts the command once for a burst, and not for changes that keep the variables equal", async () => {
      await put({ "base/a": "0" });
      const program = run("base/ app/ --restart -- sh service");
      await starts("1 1");
      await put({ "base/a": "overridden", "app/a": "1", "app/path": "hunter2" });
      await program.prints('"app/path" cannot be an environment variable');
      await client.kv.delete("app/path");
      await client.put("app/leased", "1", { ttl: 600 });
      await program.prints("usable again");
      for (const value of ["x", "y", "hunter2"])
        for (const key of ["app/a", "app/b"]) await put({ [key]: value });
      await starts("1 1", "hunter2 hunter2");
      await program.prints("restarting sh, because A, B changed");
      assert.equal(await program.kill("SIGTERM"), "SIGTERM");
      assert.doesNotMatch(program.output, /hunter2/);
    });

    it("restarts the command after an outage, a compaction or a restore only if its variables differ", async () => {
      const snapshot = join(folder, "snapshot");
      await pipeline(client.maintenance.snapshot(), createWriteStream(snapshot));
      const program = run("app/ --restart --timeout 3s -- sh service");
      await starts("1 1");
      const interrupt = async (restores: boolean, meanwhile = async () => {}): Promise<void> => {
        program.stderr = "";
        client.destroy();
        await server.kill();
        await program.prints("cannot read the keys", "stderr");
        program.process.kill("SIGSTOP");
        if (restores) {
          const data = join(server.folder, "data");
          rmSync(data, { recursive: true });
          await sh(
            `${kind === "etcd" ? "etcdutl" : cli} snapshot restore snapshot --data-dir ${data}`,
          ).succeed();
        }
        server.spawn();
        await server.ready(60_000);
        client = connect({ endpoints: server.endpoint, timeoutMs: 30_000 });
        await meanwhile();
        program.process.kill("SIGCONT");
        await program.prints("usable again", "stderr");
      };
      await interrupt(true);
      await interrupt(false, async () => {
        await put({ "app/a": "2" });
        await client.kv.compact((await put({ other: "1" })).header.revision);
      });
      await starts("1 1", "2 1");
      await interrupt(true);
      await starts("1 1", "2 1", "1 1");
    });

    it("hides the passwords from the command, and outlasts its token and a revoked permission", async () => {
      for (const name of ["root", "app"]) {
        await client.auth.roleAdd(name);
        await client.auth.userAdd(name, "hunter2-hunter2");
        await client.auth.userGrantRole(name, name);
      }
      await client.auth.roleGrantPermission("app", "read", prefix("app/"));
      await client.auth.enable();
      const root = connect({
        endpoints: server.endpoint,
        user: { name: "root", password: "hunter2-hunter2" },
      });
      try {
        const program = run("app/ --restart -- sh service", {
          SETUP: "env",
          METASTORE_USER: "app",
          METASTORE_PASSWORD: "hunter2-hunter2",
          ETCDCTL_USER: "app:hunter2-hunter2",
          ETCDCTL_PASSWORD: "hunter2-hunter2",
        });
        await starts("1 1");
        await root.put("app/leased", "", { ttl: 3 });
        await until(async () => (await root.get("app/leased")) === undefined, "the token has expired too");
        await root.put("app/a", "2");
        await starts("1 1", "2 1");
        await root.auth.userRevokeRole("app", "app");
        await root.put("app/a", "3");
        await program.prints("permission denied");
        await root.auth.userGrantRole("app", "app");
        await starts("1 1", "2 1", "3 1");
        assert.match(program.stdout, /^METASTORE_USER=app$/m);
        assert.doesNotMatch(program.output, /hunter2/);
      } finally {
        await root.auth.disable();
        root.destroy();
      }
    });

    // The other tests do not depend on the server.
    if (kind === "etcd") return;

    it("starts nothing for an unusable prefix or key", async () => {
      await put({
        "twice/a-b": "hunter2",
        "twice/a/b": "hunter2",
        "nul/a": "hunter2\0",
        "ld/ld/preload": "hunter2",
      });
      await client.put("leased/a", "1", { ttl: 600 });
      for (const [prefixes, code, message] of [
        ["app", 2, /"app" does not end with a slash/],
        ["app/ typo/", 3, /"typo\/" has no keys/],
        ["leased/ --restart", 3, /only keys with a lease/],
        ["twice/", 1, /"twice\/a\/b".*"twice\/a-b"/],
        ["nul/", 1, /"nul\/a"/],
        ["ld/", 1, /"ld\/ld\/preload"/],
      ] as const) {
        const program = run(`${prefixes} -- touch ran`);
        assert.equal(await program.exited, code, program.output);
        assert.match(program.stderr, message);
        assert.doesNotMatch(program.output, /hunter2/);
      }
      assert.equal(existsSync(join(folder, "ran")), false);
    });

    it("exits like a shell if the command is missing, cannot be started or is killed", async () => {
      assert.equal(await run("app/ --restart -- missing").exited, 127);
      assert.equal(await run("app/ -- ./service").exited, 126);
      assert.equal(await run("app/ -- sh -c 'kill -KILL $$'").exited, 137);
      assert.equal(await run("app/ true").exited, 2);
    });

    it("passes a service manager's SIGHUP only to the command, and still restarts it afterwards", async () => {
      const SETUP = "trap 'echo reload' HUP; (trap 'echo worker' HUP; while :; do sleep 0.05; done) &";
      const program = run("app/ --restart -- sh service", { SETUP });
      await starts("1 1");
      program.process.kill("SIGHUP");
      await program.prints("reload");
      await put({ "app/a": "2" });
      await starts("1 1", "2 1");
      assert.equal(program.stdout, "reload\n");
    });

    it("starts the next copy only after it has killed the processes that ignore SIGTERM", async () => {
      const SETUP = `setsid sh -c 'trap "" TERM; echo ignoring; exec sleep 100' &`;
      const program = run("app/ --restart -- sh service", { SETUP });
      await program.prints("ignoring");
      await put({ "app/a": "2" });
      await starts("1 1", "2 1");
    });

    it("does not start the command again if SIGTERM arrives during a restart", async () => {
      const SETUP = "trap 'echo stopping; until [ -e go ]; do sleep 0.05; done; exit 7' TERM";
      const program = run("app/ --restart -- sh service", { SETUP });
      await starts("1 1");
      await put({ "app/a": "2" });
      await program.prints("stopping");
      program.process.kill("SIGTERM");
      await sh("touch go").succeed();
      assert.deepEqual([await program.exited, program.stdout], [7, "stopping\n"]);
      await starts("1 1");
    });

    it("restarts the command although changes keep arriving", async () => {
      run("app/ --restart -- sh service");
      await starts("1 1");
      let count = 1;
      await until(
        async () => (await put({ "app/a": `${++count}` })) && linesOf(join(folder, "starts")).length > 1,
      );
    });

    it("keeps the command running if the keys are all gone or too large together", async () => {
      const program = sh(`ulimit -s 2048; exec ${cli} run app/ --restart -- sh service`);
      await starts("1 1");
      await client.kv.delete(prefix("app/"));
      await program.prints('"app/" has no keys; the command keeps running');
      await put(Object.fromEntries([..."cdefgh"].map((name) => [`app/${name}`, "x".repeat(100_000)])));
      await program.prints("size limit; the command keeps running");
      await client.kv.delete(prefix("app/"));
      await put({ "app/a": "2", "app/b": "2" });
      await starts("1 1", "2 2");
    });

    it("exits with the command, and terminates its background processes only with --restart", async () => {
      const SETUP = "sleep 100 >/dev/null 2>&1 & echo $! >pid; exit 5";
      const restarting = run("app/ --restart -- sh service", { SETUP });
      assert.equal(await restarting.exited, 5);
      assert.match(restarting.stderr, /^terminated the processes that sh had left running/);
      await hasEnded();
      assert.equal(await run("app/ -- sh service", { SETUP }).exited, 5);
      await sh("! flock -n running true && kill $(<pid)").succeed();
    });

    for (const flag of ["", "--restart"]) {
      it(`terminates the command if "run ${flag}" is killed`, async () => {
        const program = run(`app/ ${flag} -- sh service`, { SETUP: "sleep 100 &" });
        await starts("1 1");
        await program.kill("SIGKILL");
        await hasEnded();
      });
    }
  });
}
