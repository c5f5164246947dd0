import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, startTestServer, type TestServer, temporaryFolder } from "../support/cli-process.ts";

/**
 * Text that would set the terminal's title and clear the screen, using both 7-bit and 8-bit control
 * sequences.
 */
const hostile = "a\u001b]0;title\u0007\u001b[2J\u009b2Jb\nsecond line";

describe("output on a terminal", function () {
  this.timeout(40_000);
  let server: TestServer;
  let client: MetaStoreClient;

  before(async function () {
    skipIf(this, !PseudoTerminal.isPossible && "requires python3 to create a pseudo-terminal");
    server = await startTestServer();
    client = connect({ endpoints: server.endpoint });
    await client.kv.put(hostile, hostile);
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });

  async function shown(...args: string[]): Promise<string> {
    const command = [process.execPath, join(await buildCli(), "bin/run.js"), ...args];
    const env = { METASTORE_ENDPOINTS: server.endpoint, NO_COLOR: "1" };
    return (await PseudoTerminal.run(command, { env, columns: 200 }).end()).output;
  }

  it("escapes control characters in the keys and values that get, watch and del print", async () => {
    for (const args of [
      ["get", hostile],
      ["get", "a", "--prefix"],
      ["get", "a", "--prefix", "-o", "json"],
      ["watch", "a", "--prefix", "--initial", "--until-rev", "2"],
      ["watch", "a", "--prefix", "--initial", "--until-rev", "2", "-o", "jsonl"],
      ["del", "a", "--prefix", "--dry-run"],
      ["del", `${hostile}x`, "--must-exist"],
    ]) {
      const output = await shown(...args);
      assert.match(output, /\]0;title/, args.join(" "));
      // biome-ignore lint/suspicious/noControlCharactersInRegex: the test checks for control characters
      assert.doesNotMatch(output, /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f-\u009f]/, args.join(" "));
    }
  });

  it("asks before it deletes several keys or compacts, and names the context in its colour", async () => {
    const folder = temporaryFolder();
    const [config, txn] = [join(folder, "config.yaml"), join(folder, "txn.yaml")];
    writeFileSync(
      config,
      `{current: prod, contexts: {prod: {endpoints: ["${server.endpoint}"], color: red}}}`,
      { mode: 0o600 },
    );
    writeFileSync(txn, 'then: ["del many/ --prefix"]');
    const { id } = await client.leases.grant(600);
    for (const key of ["many/a", "many/b"]) await client.put(key, "", { lease: id });
    const answer = async (key: string, question: string, ...args: string[]): Promise<number> => {
      const command = [process.execPath, join(await buildCli(), "bin/run.js"), ...args];
      const env = { METASTORE_CONFIG: config, NO_COLOR: "", TERM: "xterm" };
      const terminal = PseudoTerminal.run(command, { env, columns: 200 });
      await terminal.shows(`This will ${question}`);
      assert.ok(terminal.output.includes("\u001b[31m[prod]"), terminal.output);
      terminal.type(key);
      await terminal.end();
      return (await client.kv.range(prefix("many/"), { revision: 4, countOnly: true })).header.revision;
    };
    assert.equal(await answer("n", "delete 2 keys", "txn", txn), 4);
    assert.equal(await answer("n", "revoke lease", "lease", "revoke", id.toString(16)), 4);
    assert.equal(await answer("y", "delete 2 keys", "del", "many/", "--prefix"), 5);
    assert.equal(await answer("n", "discard the history before revision 5", "compact", "now"), 5);
  });

  it("keeps a value's line breaks, and prints the exact bytes with --raw", async () => {
    assert.match(await shown("get", hostile), /^a\\x1b\]0;title\\x07.*b\r\nsecond line\r\nrev 2/);
    assert.equal(await shown("get", hostile, "--raw"), hostile.replace("\n", "\r\n"));
  });
});
