import assert from "node:assert/strict";
import { cpSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { mock } from "node:test";
import type { Finding } from "../../../src/cli/doctor/index.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { temporaryVariables } from "../../support/harness/environment.ts";
import { until } from "../../support/harness/polling.ts";
import { run } from "../grammar/in-process.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, startCli, temporaryFolder } from "../support/cli-process.ts";

describe("The check of the archive in 'metastore doctor'", function () {
  this.timeout(120_000);
  const setVariables = temporaryVariables();
  let cluster: TestCluster;
  let folder: string;
  /** Runs a command line in which `@` stands for the test's folder. */
  const cli = (line: string) => run(line.split(" ").map((word) => word.replace("@", `${folder}/`)));

  before(async () => {
    await buildCli();
    [cluster, folder] = [await startCluster(), temporaryFolder()];
    const recipient = (await cli("archive keygen @key.txt")).stdout.trim();
    await cli("archive keygen @other.txt");
    const flags = [
      "--encrypt-to",
      recipient,
      "--spool",
      join(folder, "spool"),
      "--endpoints",
      cluster.endpoints.join(),
    ];
    const archiver = await startCli(["archive", "run", join(folder, "archive"), ...flags]);
    await until(async () => (await cli("archive status @archive")).exitCode === 0);
    await archiver.kill("SIGTERM");
    const context = `prod --endpoints ${cluster.endpoints} --archive @archive --identity @key.txt`;
    assert.equal((await cli(`context add ${context} --config @config.yaml`)).exitCode, 0);
  });
  afterEach(() => mock.restoreAll());
  after(async () => {
    await cluster.close();
    cleanUp();
  });

  /** Returns the exit code, and a line for each finding about the archive. */
  async function doctor(flags = ""): Promise<[number, string]> {
    const { exitCode, stdout, stderr } = await cli(
      `doctor --config @config.yaml --context prod --timeout 30s ${flags}`.trim(),
    );
    assert.match(stdout, /archive/, stderr);
    const findings = [...stdout.matchAll(/^[A-Z]+ (archive-\S+)\n +(.*)/gm)];
    return [exitCode, findings.map(([, id, message]) => `${id}: ${message}`).join("\n")];
  }

  async function assertReports(flags: string, id: Finding["id"], message: RegExp): Promise<void> {
    const [exitCode, findings] = await doctor(flags);
    assert.match(findings, new RegExp(`^${id}: .*${message.source}.*$`));
    assert.equal(exitCode, 9);
  }

  it("passes for the archive and the key of the context", async () => {
    assert.deepEqual(await doctor(), [0, ""]);
  });

  it("counts the archiver as protection, even without the archive's location", async () => {
    const { stdout } = await cli(`doctor --endpoints ${cluster.endpoints} --timeout 30s`);
    assert.match(stdout, /^Passed: .*protection/m);
  });

  it("reports a key that is wrong or whose file is missing", async () => {
    await assertReports("--identity @other.txt", "archive-key-unusable", /the key is wrong/);
    await assertReports("--identity @lost.txt", "archive-key-unusable", /cannot read the identity file/);
  });

  it("only gives notice if no key is named", async () => {
    const [exitCode, findings] = await doctor(`--endpoints ${cluster.endpoints} --archive @archive`);
    assert.deepEqual([exitCode, findings.split(":")[0]], [0, "archive-key-missing"]);
  });

  it("reports an archive that has not grown for ten minutes", async () => {
    const { now } = Date;
    mock.method(Date, "now", () => now() + 600_000);
    await assertReports("", "archive-stale", /more than 5 minutes ago/);
  });

  it("reports a missing object", async () => {
    const copy = join(folder, "damaged");
    cpSync(join(folder, "archive"), copy, { recursive: true });
    const [chain] = readdirSync(copy);
    const other = join(copy, chain!.replace(/\w{16}$/, "0".repeat(16)));
    cpSync(join(copy, chain!), other, { recursive: true, filter: (path) => !path.includes("/part-") });
    await assertReports("--archive @damaged", "archive-damaged", /part 1 of its base is missing/);
  });

  /** Copies the archive, and adds its first base as another chain, whose names `rename` has changed. */
  function copyWithChain(name: string, rename: (text: string) => string): void {
    const copy = join(folder, name);
    cpSync(join(folder, "archive"), copy, { recursive: true });
    const chain = readdirSync(copy)[0]!;
    const other = join(copy, rename(chain).replace(/\w{16}$/, "0".repeat(16)));
    for (const file of readdirSync(join(copy, chain)).filter((each) => /^(part|manifest)/.test(each)))
      cpSync(join(copy, chain, file), join(other, rename(file)));
  }

  it("gives notice of a gap", async () => {
    copyWithChain("gap", (text) => text.replace(/-i\d+-t/, "-i0-t"));
    const [exitCode, findings] = await doctor("--archive @gap --identity @key.txt");
    assert.match(findings, /^archive-gap: .* has 1 gap\./);
    assert.equal(exitCode, 0);
  });

  it("reports a timeline that was in use at the same time as the cluster's", async () => {
    copyWithChain("shared", (text) => text.replace(/-tl\w{16}/, `-tl${"0".repeat(16)}`));
    await assertReports(
      "--archive @shared --identity @key.txt",
      "archive-shared",
      /also contains the timeline 0{16}/,
    );
  });

  it("reports the archive of another cluster", async () => {
    const other = await startCluster();
    await assertReports(
      `--endpoints ${other.endpoints} --archive @archive --identity @key.txt`,
      "archive-foreign",
      /but this cluster has the timeline/,
    ).finally(() => other.close());
  });

  it("reports a context's archive that is empty or unreachable, and still examines the cluster", async () => {
    mkdirSync(join(folder, "empty"));
    setVariables({
      AWS_ENDPOINT_URL: "http://127.0.0.1:1",
      AWS_ACCESS_KEY_ID: "id",
      AWS_SECRET_ACCESS_KEY: "secret",
    });
    for (const [name, url, expected] of [
      ["empty", "@empty", /^WARNING archive-stale\n.*nothing to restore/m],
      ["unreachable", "s3://bucket/prod", /^WARNING archive-unreadable\n.*ECONNREFUSED/m],
    ] as const) {
      await cli(
        `context add ${name} --endpoints ${cluster.endpoints} --archive ${url} --config @config.yaml`,
      );
      const { exitCode, stdout } = await cli(`doctor --config @config.yaml --context ${name} --timeout 30s`);
      assert.match(stdout, expected);
      assert.match(stdout, /^Passed: identity, members/m);
      assert.equal(exitCode, 9);
    }
  });
});
