/** Runs the commands of a page of the documentation from top to bottom, in a new shell. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { repositoryRoot } from "../../support/harness/index.ts";
import { readCommandBlocks, Terminal } from "../cluster/harness/index.ts";

/**
 * Replaces npm, because the package is already built, and programs that may be missing. Lengthens each `sleep` for busy
 * machines. The variables point the clients to the port that `Terminal` substitutes for 2379.
 */
const stubs = `
export METASTORE_ENDPOINTS=127.0.0.1:2379 ETCDCTL_ENDPOINTS=127.0.0.1:2379
mkdir node_modules && ln -s "${repositoryRoot}" node_modules/metastore-kv
npm() { :; }
sleep() { command sleep $(($1 * 2 - 1)); }
command -v etcdctl || etcdctl() { :; }
command -v jq || jq() { cat >/dev/null; [[ $* == *@sh* ]] || echo blue; }
`;

/** Spells out the default ports of a member, so that `Terminal` can replace them with free ones. */
const withExplicitPorts = (block: string): string =>
  block.replace(
    /^metastore serve(?= 2>\S+ &$)/gm,
    "$& --grpc-addr 127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380",
  );

/** Replaces the addresses of a guide's example hosts, because a member dials the peers that a guide adds. */
const onLoopback = (block: string): string => block.replaceAll("//10.0.0.", "//127.0.0.");

/** Returns the output of the commands in the Markdown file at `path`. Rejects if a command fails. */
export async function runPage(path: string): Promise<string> {
  const terminal = new Terminal(mkdtempSync(join(tmpdir(), "metastore-guide-")));
  try {
    await terminal.type(stubs);
    let output = "";
    for (const block of [...readCommandBlocks(path).values()].flat()) {
      // The dashboard needs a real terminal. test/integration/commands/terminal.test.ts covers it.
      if (!block.includes("--tui")) output += await terminal.type(onLoopback(withExplicitPorts(block)));
    }
    return output;
  } finally {
    await terminal.close();
    rmSync(terminal.folder, { recursive: true, force: true });
  }
}
