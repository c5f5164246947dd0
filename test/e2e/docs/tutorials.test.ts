import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readCommandBlocks, Terminal } from "../cluster/harness/index.ts";

/** metastore is on the path already, other clients may be missing, and a busy computer takes longer. */
const standIns = `
export METASTORE_ENDPOINTS=127.0.0.1:2379 ETCDCTL_ENDPOINTS=127.0.0.1:2379
npm() { :; }
sleep() { command sleep $(($1 * 2 - 1)); }
for each in etcdctl jq; do command -v $each || eval "$each() { cat /dev/stdin; }"; done
`;

/** Says which ports a server takes that is not told any: others may be using them here. */
const withPorts = (block: string): string =>
  block.replace(
    /^metastore serve(?=( --port \d+)? &$)/gm,
    "$& --grpc-addr 127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380",
  );

describe("README.md", () => {
  it("has commands that run in the order in which they stand", async function () {
    this.timeout(120_000);
    const terminal = new Terminal(mkdtempSync(join(tmpdir(), "metastore-readme-")));
    try {
      await terminal.type(standIns);
      const blocks = [...readCommandBlocks("../README.md").values()].flat();
      // The live screen is for a terminal: test/integration/commands/terminal.test.ts has one.
      for (const block of blocks) if (!block.includes("--tui")) await terminal.type(withPorts(block));
    } finally {
      await terminal.close();
      rmSync(terminal.folder, { recursive: true, force: true });
    }
  });
});
