/** Runs the commands against members whose change log lacks some changes, or that compact by themselves. */

import assert from "node:assert/strict";
import {
  cleanUp,
  metastore,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

describe("The commands, if the change log lacks changes", function () {
  this.timeout(120_000);
  let server: TestServer;
  before(async () => {
    server = await startTestServer({
      flags: ["--listen-peer-urls=http://127.0.0.1:0", "--change-log-exclude=a/busy/"],
    });
  });
  after(cleanUp);

  async function run(lines: readonly string[], expectedCode = 0) {
    const env = {
      METASTORE_ENDPOINTS: server.endpoint,
      METASTORE_TIMEOUT: "1m",
      XDG_STATE_HOME: temporaryFolder(),
    };
    const { exitCode, stdout, stderr } = await metastore(["batch"], { stdin: lines.join("\n"), env });
    assert.equal(exitCode, expectedCode, stderr);
    return { stdout: stdout.toString(), stderr };
  }

  it("undo --all writes nothing until the user leaves out an excluded prefix, which log and rollback name", async () => {
    await run(["put a/busy/k 1", "put a/k 1", "del a/ --prefix --yes", "compact now --physical"]);
    assert.match((await run(["log a/"])).stderr, /under "a\/busy\/" are left out/);
    assert.match((await run(["rollback a/ --prefix --rev 3 --yes"], 8)).stderr, /--change-log-exclude/);
    const undo = "undo --all a/ --since 2000-01-01 --deleted --yes";
    assert.match((await run([undo], 8)).stderr, /add --exclude 'a\/busy\/\*'/);
    assert.match((await run([`${undo} --exclude 'a/busy/*'`])).stdout, /^CREATE\ta\/k\n1 created/);
  });

  it("the printed undo command works although an unrelated prefix is excluded", async () => {
    await run(["put e/a good", "put e/b good", "put a/busy/k 1"]);
    const { stderr } = await run(["del e/ --prefix --yes"]);
    await run(["put a/busy/k 2", "compact now --physical"]);
    const { stdout } = await run([`${/metastore (undo .*)/.exec(stderr)![1]} --yes`, "get e/ --prefix"]);
    assert.match(stdout, /^e\/a\tgood\ne\/b\tgood$/m);
  });

  it("undo --all without a start names the start of the history, and a restored value that is from the same mistake", async () => {
    await run(["put b/k bad -m OPS-1", "put c/k good", "compact now --forget"]);
    await run(["put b/k worse -m OPS-1", "put c/k bad -m OPS-1"]);
    const { stderr } = await run(["undo --all b/ --note OPS-1 --yes"], 8);
    assert.match(
      stderr,
      /Restored the earlier state of 1 key.*Check 1 key: b\/k\n.*before\s+the period that can be read/s,
    );
    const report = JSON.parse((await run(["undo --all c/ --note OPS-1 --yes -o json"])).stdout);
    assert.equal(report.compactRevision, report.fromRevision - 1);
  });

  it("undo --all writes nothing if its period reaches into a gap, until the user adds --skip-gaps", async () => {
    await run(["put d/k good", "compact now --forget", "put d/k bad"]);
    const undo = "undo --all d/ --since 2000-01-01 --yes";
    assert.match((await run([undo], 8)).stderr, /before revision \d+ \(\d{4}-.*add --skip-gaps/s);
    const { stdout, stderr } = await run(["get d/k", `${undo} --skip-gaps -o json`], 8);
    assert.match(stdout, /^bad.*"overwritten":1/s);
    assert.match(stderr, /^Not examined: the changes before revision/);
  });

  it("compact now succeeds if the store is already compacted", async () => {
    await run(["compact now", "compact now --physical"]);
  });

  it("undo fails for changes that the size limit may have deleted, and works for a later one", async () => {
    server = await startTestServer({
      flags: ["--listen-peer-urls=http://127.0.0.1:0", "--change-log-max-size=100"],
    });
    const puts = ["put f/a bad -m OPS-1", "put g/a good", "put f/b bad -m OPS-1"];
    await run(puts.flatMap((put) => [put, "compact now --physical"]));
    await run(["undo --all f/ --note OPS-1 --yes"], 8);
    const { stderr } = await run(["del f/ --prefix --yes"]);
    const { stdout } = await run([`${/metastore (undo .*)/.exec(stderr)![1]} --yes`, "get f/a"]);
    assert.match(stdout, /2 created.*bad/s);
  });

  it("undo of a revision that the size limit has deleted gives no advice for etcd, and points to the cause", async () => {
    server = await startTestServer({
      flags: ["--listen-peer-urls=http://127.0.0.1:0", "--change-log-max-size=100"],
    });
    await run(["h/a", "h/b", "h/c", "h/d"].flatMap((key) => [`put ${key} 1`, "compact now --physical"]));
    const { stderr } = await run(["undo 2 --yes"], 8);
    assert.doesNotMatch(stderr, /--changes|--rev/);
    assert.match(stderr, /"metastore doctor" shows why/);
    const doctor = await metastore(["doctor", "--endpoints", server.endpoint]);
    assert.match(doctor.stdout.toString(), /size\s+limit/);
  });
});
