import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { until } from "../../support/harness/polling.ts";
import { replaceOnDisk } from "../../support/harness/replace-on-disk.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { Hosts, runbook } from "../cluster/harness/index.ts";

const [startCluster = ""] = runbook.get("Example cluster") ?? [];
const [first = "", second = "", third = ""] = startCluster.split("\n");
const [checkCluster = ""] = runbook.get("Check the cluster") ?? [];

interface FlowContext {
  readonly hosts: Hosts;
  /** Runs the next command block of the section and returns its output. */
  readonly runNextBlock: () => Promise<string>;
}

/**
 * For each section with commands, a function that causes the problem, checks its symptoms and runs the
 * section's commands.
 */
const flows: Record<string, (situation: FlowContext) => Promise<void>> = {
  "Check the cluster": async ({ hosts, runNextBlock }) => {
    await hosts.kill("n3");
    const output = await runNextBlock();
    assert.match(output, /Member n3 does not respond/);
    assert.match(output, /n3 .*unreachable|n3 .*down|is unhealthy/);
  },
  "One member is permanently lost": async ({ hosts, runNextBlock }) => {
    await hosts.loseDisk("n3");
    await runNextBlock();
  },
  "A member has already been bootstrapped": async ({ hosts, runNextBlock }) => {
    await hosts.loseDisk("n3");
    const wiped = await hosts.serve(third);
    assert.match(wiped.output, /has already been bootstrapped, and the data directory does not hold its/);
    await runNextBlock();
  },
  "A majority is permanently lost": async ({ hosts, runNextBlock }) => {
    await hosts.loseDisk("n2");
    await hosts.kill("n3");
    await hosts.stop("n1");
    assert.match(await runNextBlock(), /The newest data is in member n1 at n1\.metastore/);
    await runNextBlock();
    const back = await hosts.serve(third);
    assert.match(back.output, /the member has been permanently removed from the cluster/);
    assert.equal(back.exitCode, 77);
    await runNextBlock();
  },
  "All members are lost": async ({ hosts, runNextBlock }) => {
    assert.equal((await hosts.run("metastore snapshot save rescued.snap")).exitCode, 0);
    await hosts.loseDisk("n1", "n2", "n3");
    await runNextBlock();
  },
  "Adding a member is rejected": async ({ hosts, runNextBlock }) => {
    await hosts.kill("n3");
    await runNextBlock();
  },
  "A new member does not join": async ({ hosts, runNextBlock }) => {
    await hosts.loseDisk("n3");
    const changes = ["member remove n3", "member add n3 --peer-urls http://10.0.0.3:2380 --learner"];
    for (const change of changes) {
      const { exitCode, output } = await hosts.run(`metastore ${change}`);
      assert.equal(exitCode, 0, output);
    }
    for (const wrong of ["", " --initial-cluster-token another"]) {
      const rejected = await hosts.serve(third + wrong);
      assert.match(rejected.output, /expects this member.*\n?.*--initial-cluster-state=existing/s);
    }
    await runNextBlock();
  },
  "The data directory belongs to another cluster": async ({ hosts, runNextBlock }) => {
    await hosts.runBlock("metastore snapshot save backup.snap");
    await hosts.stop("n3");
    await hosts.loseDisk("n1", "n2");
    for (const [name, line] of Object.entries({ n1: first, n2: second })) {
      const member = line.replace(/^metastore serve| --listen-client-urls \S+/g, "");
      await hosts.runBlock(`metastore snapshot restore backup.snap --data-dir ${name}.metastore${member}`);
    }
    await hosts.runBlock(`${first}\n${second}`);
    const old = hosts.serve(third);
    await until(
      () => readFileSync(hosts.logPath("n3"), "utf8").includes("cluster ID mismatch"),
      "n3 logs the mismatch",
    );
    await hosts.stop("n3");
    await old;
    await runNextBlock();
  },
  "The data directory belongs to another member": async ({ hosts, runNextBlock }) => {
    await hosts.stop("n2");
    await hosts.stop("n3");
    const swapped = await hosts.serve(`${second} --data-dir n3.metastore`);
    assert.match(swapped.output, /is the data directory of member n3 .* the flags describe member n2/);
    await runNextBlock();
  },
  "Members have inconsistent data": async ({ hosts, runNextBlock }) => {
    assert.equal((await hosts.run("metastore put victim right")).exitCode, 0);
    await hosts.runBlock("export METASTORE_CORRUPT_CHECK_TIME=1s");
    for (const name of ["n1", "n2", "n3"]) await hosts.stop(name);
    await replaceOnDisk(join(hosts.folder, "n3.metastore/member/db"), "right", "wrong");
    const [one, two, three] = await Promise.all([
      hosts.serve(first),
      hosts.serve(second),
      hosts.serve(`${third} --feature-gates InitialCorruptCheck=true`),
    ]);
    assert.deepEqual([one.exitCode, two.exitCode], [0, 0]);
    assert.match(three.output, /this member's data differs from its peers' at revision/);
    assert.equal((await hosts.serve(third)).exitCode, 0);
    const rejected = await putUntilRejected(hosts);
    assert.match(rejected, /has raised a CORRUPT alarm/);
    assert.match(await runNextBlock(), /^CORRUPT\t[0-9a-f]+$/m);
    assert.equal((await hosts.run("metastore put after 1")).exitCode, 0);
    assert.match((await hosts.run("metastore get victim")).output, /^right/);
  },
  "The storage quota is exceeded": async ({ hosts, runNextBlock }) => {
    await hosts.runBlock("export METASTORE_QUOTA_BACKEND_BYTES=300000");
    for (const name of ["n1", "n2", "n3"]) await hosts.stop(name);
    await hosts.runBlock(startCluster);
    writeFileSync(join(hosts.folder, "value"), Buffer.alloc(200_000));
    assert.equal((await hosts.run("metastore put obsolete/1 --file value")).exitCode, 0);
    assert.equal((await hosts.run("metastore put obsolete/2 --file value")).exitCode, 7);
    assert.match(await runNextBlock(), /^NOSPACE\t/m);
    await runNextBlock();
    assert.equal((await hosts.run("metastore put after 1")).exitCode, 0);
  },
  "Move a member to another address": async ({ hosts, runNextBlock }) => {
    await runNextBlock();
    await hosts.stop("n3");
    await runNextBlock();
  },
};

/** Sections that read or change a data directory, and therefore run on both engines. */
const dataFlows = new Set(["A majority is permanently lost", "All members are lost"]);
/**
 * Sections that run on RocksDB only, because the test must change a stored value without invalidating a
 * checksum.
 */
const diskFlows = new Set(["Members have inconsistent data"]);

async function putUntilRejected(hosts: Hosts): Promise<string> {
  for (;;) {
    const { exitCode, output } = await hosts.run("metastore put more 1");
    if (exitCode !== 0) return output;
  }
}

describe("docs/operations/troubleshooting.md", () => {
  const folders: string[] = [];
  after(() => {
    for (const folder of folders) rmSync(folder, { recursive: true, force: true });
  });

  it("has a test for every section with commands", () => {
    const withCommands = [...runbook].filter(
      ([title, blocks]) => title !== "Example cluster" && blocks.length > 0,
    );
    assert.deepEqual(Object.keys(flows).sort(), withCommands.map(([title]) => title).sort());
  });

  for (const [title, flow] of Object.entries(flows)) {
    const storages = diskFlows.has(title)
      ? ["rocksdb"]
      : dataFlows.has(title)
        ? ["memory", "rocksdb"]
        : ["memory"];
    for (const storage of storages) {
      it(`has working commands in its section "${title}" that preserve a key written earlier (${storage} storage)`, async function () {
        this.timeout(90_000);
        skipIf(this, storage === "rocksdb" && rocksSkipReason);
        const folder = mkdtempSync(join(tmpdir(), "metastore-page-"));
        folders.push(folder);
        const hosts = await Hosts.prepare(folder, storage);
        const blocks = [...(runbook.get(title) ?? [])];
        const runNextBlock = async (): Promise<string> =>
          hosts.runBlock(blocks.shift() ?? assert.fail("the section has no further command block"));
        try {
          await hosts.runBlock(startCluster);
          await hosts.runBlock(checkCluster);
          assert.equal((await hosts.run("metastore put before 1")).exitCode, 0);
          await flow({ hosts, runNextBlock });
          assert.deepEqual(blocks, [], "the test must run every command block of the section");
          const read = await hosts.run("metastore get before");
          assert.match(read.output, /^1\n?$/);
        } finally {
          await hosts.close();
        }
      });
    }
  }
});
