import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { DiskOperation } from "../../../src/server/storage/disk/database.ts";
import { openRocksDatabase } from "../../../src/server/storage/disk/rocks/rocks-database.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { Hosts, runbook } from "../cluster/harness/index.ts";

/** Every command of docs/operations/troubleshooting.md is run as it stands there. */
const [startCluster = ""] = runbook.get("") ?? [];
const [first = "", second = "", third = ""] = startCluster.split("\n");
const [askMembers = ""] = runbook.get("Which members run?") ?? [];

interface Situation {
  readonly hosts: Hosts;
  /** Runs the next block of the section. */
  readonly type: () => Promise<string>;
}

/** The section's trouble is made, its commands are typed, and nothing that was acknowledged is missing. */
const flows: Record<string, (situation: Situation) => Promise<void>> = {
  "Which members run?": async ({ hosts, type }) => {
    await hosts.kill("n3");
    const seen = await type();
    assert.match(seen, /n3 .*unreachable|n3 .*down|is unhealthy/);
  },
  "One member is lost": async ({ hosts, type }) => {
    await hosts.lose("n3");
    await type();
  },
  "A member has already been bootstrapped": async ({ hosts, type }) => {
    await hosts.lose("n3");
    const wiped = await hosts.serve(third);
    assert.match(wiped.output, /has already been bootstrapped, and the data directory does not hold its/);
    await type();
  },
  "The majority is lost": async ({ hosts, type }) => {
    await hosts.lose("n2");
    await hosts.kill("n3");
    await hosts.stop("n1");
    await type();
    await type();
    const back = await hosts.serve(third);
    assert.match(back.output, /the member has been permanently removed from the cluster/);
    await type();
  },
  "All members are lost, and there is a backup": async ({ hosts, type }) => {
    assert.equal((await hosts.run("metastore snapshot save rescued.snap")).exitCode, 0);
    await hosts.lose("n1", "n2", "n3");
    await type();
  },
  "`member add` is refused: the cluster is not healthy enough": async ({ hosts, type }) => {
    await hosts.kill("n3");
    await type();
  },
  "A member does not start: the cluster waits for it": async ({ hosts, type }) => {
    await hosts.lose("n3");
    const changes = ["member remove n3", "member add n3 --peer-urls http://10.0.0.3:2380 --learner"];
    for (const change of changes) {
      const { exitCode, output } = await hosts.run(`metastore ${change}`);
      assert.equal(exitCode, 0, output);
    }
    for (const wrong of ["", " --initial-cluster-token another"]) {
      const refused = await hosts.serve(third + wrong);
      assert.match(refused.output, /waits for this member.*\n?.*--initial-cluster-state=existing/s);
    }
    await type();
  },
  "A member has the data of another cluster": async ({ hosts, type }) => {
    await hosts.stop("n3");
    await hosts.lose("n1", "n2");
    await Promise.all([hosts.serve(first), hosts.serve(second)]);
    assert.equal((await hosts.run("metastore put before 1")).exitCode, 0);
    const old = await hosts.serve(third);
    assert.match(
      old.output,
      /the data directory is from another cluster than the one that most members form/,
    );
    await type();
  },
  "A directory is that of another member": async ({ hosts, type }) => {
    await hosts.stop("n2");
    await hosts.stop("n3");
    const swapped = await hosts.serve(`${second} --data-dir n3.metastore`);
    assert.match(swapped.output, /is the data directory of member n3 .* the flags are those of member n2/);
    await type();
  },
  "A member holds other data": async ({ hosts, type }) => {
    assert.equal((await hosts.run("metastore put planted right")).exitCode, 0);
    await hosts.runBlock("export METASTORE_CORRUPT_CHECK_TIME=1s");
    for (const name of ["n1", "n2", "n3"]) await hosts.stop(name);
    await replaceOnDisk(join(hosts.folder, "n3.metastore/member/db"), "right", "wrong");
    const [one, two, three] = await Promise.all([
      hosts.serve(first),
      hosts.serve(second),
      hosts.serve(`${third} --feature-gates InitialCorruptCheck=true`),
    ]);
    assert.deepEqual([one.exitCode, two.exitCode], [0, 0]);
    assert.match(three.output, /this member holds other data than the others at revision/);
    assert.equal((await hosts.serve(third)).exitCode, 0);
    const refused = await refusedPut(hosts);
    assert.match(refused, /has raised a CORRUPT alarm/);
    assert.match(await type(), /^CORRUPT\t[0-9a-f]+$/m);
    assert.equal((await hosts.run("metastore put after 1")).exitCode, 0);
    assert.match((await hosts.run("metastore get planted")).output, /^right/);
  },
  "A member moves to another address": async ({ hosts, type }) => {
    await type();
    await hosts.stop("n3");
    await type();
  },
};

/** Those that read or change a data directory are tried on both engines. */
const dataFlows = new Set(["The majority is lost", "All members are lost, and there is a backup"]);
/** Those that need files without checksums of ours. */
const diskFlows = new Set(["A member holds other data"]);

/** As a fault of memory or of ours would leave it: nothing on the disk looks damaged. */
async function replaceOnDisk(path: string, from: string, to: string): Promise<void> {
  const database = await openRocksDatabase({ path, cacheSizeBytes: 1 << 20, writeBufferSizeBytes: 1 << 20 });
  const all = database.iterate({ start: Buffer.alloc(1), end: Buffer.alloc(8, 0xff) });
  const changed: DiskOperation[] = [];
  for (let pairs = await all.next(1_000); pairs.length > 0; pairs = await all.next(1_000)) {
    for (const { key, value } of pairs) {
      const text = value.toString("latin1");
      if (text.includes(from)) changed.push({ key, value: Buffer.from(text.replace(from, to), "latin1") });
    }
  }
  assert.ok(changed.length > 0, "the value is there");
  await database.write(changed, { isSynced: true });
  await database.close();
}

async function refusedPut(hosts: Hosts): Promise<string> {
  for (;;) {
    const { exitCode, output } = await hosts.run("metastore put more 1");
    if (exitCode !== 0) return output;
  }
}

describe("What docs/operations/troubleshooting.md says", () => {
  const folders: string[] = [];
  after(() => {
    for (const folder of folders) rmSync(folder, { recursive: true, force: true });
  });

  it("is all tried here", () => {
    const withCommands = [...runbook].filter(([title, blocks]) => title !== "" && blocks.length > 0);
    assert.deepEqual(Object.keys(flows).sort(), withCommands.map(([title]) => title).sort());
  });

  for (const [title, flow] of Object.entries(flows)) {
    const isOnDiskToo = dataFlows.has(title) && rocksSkipReason === undefined;
    const storages = diskFlows.has(title) ? ["rocksdb"] : isOnDiskToo ? ["memory", "rocksdb"] : ["memory"];
    for (const storage of storages) {
      it(`helps: ${title} (${storage})`, async function () {
        this.timeout(90_000);
        skipIf(this, storage === "rocksdb" && rocksSkipReason);
        const folder = mkdtempSync(join(tmpdir(), "metastore-page-"));
        folders.push(folder);
        const hosts = await Hosts.prepare(folder, storage);
        const blocks = [...(runbook.get(title) ?? [])];
        const type = async (): Promise<string> =>
          hosts.runBlock(blocks.shift() ?? assert.fail("no block left"));
        try {
          await hosts.runBlock(startCluster);
          await hosts.runBlock(askMembers);
          assert.equal((await hosts.run("metastore put before 1")).exitCode, 0);
          await flow({ hosts, type });
          assert.deepEqual(blocks, [], "every block is typed");
          const read = await hosts.run("metastore get before");
          assert.match(read.output, /^1\n?$/);
        } finally {
          await hosts.close();
        }
      });
    }
  }
});
