/** Plays the story of docs/guides/configuration.md on three members with TLS and authentication. */

import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, prefix } from "../../../src/client/index.ts";
import { checkBuild, noUserConfig } from "../../support/harness/index.ts";
import { untilEqual } from "../../support/harness/polling.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";
import { certificate, createCa } from "../../unit/tls/tls-fixture.ts";
import { Cluster } from "./harness/index.ts";

/** Every value and password contains this word, and nothing else does. */
const MARK = "classified";
const userOf = (name: string) => ({ name, password: `${MARK}-password-of-${name}` });

describe("Configuration that goes from git to a service", function () {
  this.timeout(300_000);
  const programs: Program[] = [];
  let folder: string;
  let cluster: Cluster;

  before(async () => {
    checkBuild();
    folder = mkdtempSync(join(tmpdir(), "metastore-configuration-"));
    const ca = await createCa("configuration CA");
    const { cert, key } = await certificate("member", { issuer: ca });
    for (const [name, text] of Object.entries({ ca: ca.cert, cert, key }))
      writeFileSync(join(folder, `${name}.pem`), text, { mode: 0o600 });
    const flags = [
      "--bcrypt-cost=4",
      "--audit-log=stderr",
      `--peer-trusted-ca-file=${join(folder, "ca.pem")}`,
    ];
    for (const side of ["", "peer-"])
      for (const name of ["cert", "key"]) flags.push(`--${side}${name}-file=${join(folder, `${name}.pem`)}`);
    const options = { size: 3, folder, flags, hasTlsPort: true, hasPeerTls: true, isProxied: false };
    cluster = await Cluster.start({ kind: "metastore", adminUser: userOf("root"), ...options });
    await using client = connect({ endpoints: cluster.members[0]!.endpoint, timeoutMs: 60_000 });
    for (const name of ["root", "ci", "colleague", "service"]) {
      await client.auth.userAdd(name, userOf(name).password);
      await client.auth.roleAdd(name);
      await client.auth.userGrantRole(name, name);
      await client.auth.roleGrantPermission(name, name === "service" ? "read" : "readWrite", prefix("app/"));
    }
    await client.auth.enable();
  });
  after(async () => {
    await Promise.all(programs.map((program) => program.kill()));
    await cluster?.close();
    rmSync(folder, { recursive: true, force: true });
  });

  function start(user: string, words: readonly string[], cwd = folder): Program {
    const env = {
      PATH: process.env["PATH"],
      ...noUserConfig,
      HOME: cwd,
      METASTORE_ENDPOINTS: cluster.members.map(({ tlsPort }) => `https://127.0.0.1:${tlsPort}`).join(","),
      METASTORE_CACERT: join(folder, "ca.pem"),
      METASTORE_TIMEOUT: "60s",
      METASTORE_USER: user,
      METASTORE_PASSWORD: userOf(user).password,
    };
    programs.push(new Program(metastoreCommand(words), { cwd, env }));
    return programs.at(-1)!;
  }

  async function git(cwd: string, ...words: string[]): Promise<void> {
    const identity = ["-c", "user.name=Ada", "-c", "user.email=ada@example.com"];
    await new Program(["git", ...identity, ...words], { cwd, env: { PATH: process.env["PATH"] } }).succeed();
  }

  /** Commits files, and imports the commit from a new clone, as a CI runner does. Null removes a file. */
  async function commit(files: Record<string, string | null>, exitCode = 0): Promise<Program> {
    const repository = join(folder, "repository");
    mkdirSync(join(repository, "config", "db"), { recursive: true });
    for (const [name, value] of Object.entries(files)) {
      const path = join(repository, "config", name);
      if (value === null) rmSync(path);
      else writeFileSync(path, `${MARK}-${value}`);
    }
    const runner = mkdtempSync(join(folder, "runner-"));
    for (const words of [["init"], ["add", "."], ["commit", "-m", "Change"], ["clone", ".", runner]])
      await git(repository, ...words);
    const words = "import --dir config --prefix app/ --exclude */password --prune".split(" ");
    await start("ci", [...words, "--dry-run", "--keys"], runner).exited;
    const job = start("ci", [...words, "--yes"], runner);
    assert.equal(await job.exited, exitCode, job.output);
    return job;
  }

  it("reaches the service through commits, a hotfix, a killed leader and an undo, and no log has a value", async () => {
    const startsPath = join(folder, "starts");
    writeFileSync(startsPath, "");
    const expected: string[] = [];
    const restartsWith = async (settings: string): Promise<void> => {
      expected.push(settings);
      const read = () => readFileSync(startsPath, "utf8").replaceAll(`${MARK}-`, "").split("\n").slice(0, -1);
      await untilEqual(read, expected);
    };

    await start("colleague", ["put", "app/db/password", `${MARK}-pw`]).succeed();
    await commit({ "db/host": "db1", pool: "10", banner: "hi" });
    const script = "echo $DB_HOST $POOL $BANNER $DB_PASSWORD $METASTORE_PASSWORD >>starts; exec sleep 600";
    const service = start("service", ["run", "app/", "--restart", "--", "sh", "-c", script]);
    await restartsWith("db1 10 hi pw");
    await commit({ pool: "20", banner: null });
    await restartsWith("db1 20 pw");

    await start("colleague", ["put", "app/db/host", `${MARK}-db2`]).succeed();
    await restartsWith("db2 20 pw");
    assert.match((await commit({ pool: "30" }, 6)).stderr, /app\/db\/host/);
    await restartsWith("db2 30 pw");
    await commit({ "db/host": "db2" });
    await commit({ "db/host": "db3" });
    await restartsWith("db3 30 pw");

    const bad = await commit({ "db/host": "typo", pool: "0" });
    await restartsWith("typo 0 pw");
    await (await cluster.waitForLeader(60_000)).kill();
    await cluster.waitForLeader(60_000);
    const [, id] = /^To undo this: metastore undo (\S+)$/m.exec(bad.stderr) ?? assert.fail(bad.output);
    await start("colleague", ["undo", id!, "--yes"]).succeed();
    await restartsWith("db3 30 pw");

    await commit({ banner: "back" }, 6);
    await restartsWith("db3 30 back pw");
    await commit({ "db/host": "db3", pool: "30" });
    assert.equal(await service.kill("SIGTERM"), "SIGTERM");

    await cluster.close();
    const memberLogs = cluster.members.map((member) =>
      readFileSync(join(member.folder, "server.log"), "utf8"),
    );
    for (const log of [...memberLogs, ...programs.map(({ output }) => output)])
      assert.ok(!log.includes(MARK), log);
  });
});
