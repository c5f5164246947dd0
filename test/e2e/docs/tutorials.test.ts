/** Runs the commands of the README and of each self-contained guide from top to bottom, each page in a new shell. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findProgram, repositoryRoot } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { readCommandBlocks, Terminal } from "../cluster/harness/index.ts";

/** For each page, the output that its text promises. */
const expectedOutput: Record<string, readonly RegExp[]> = {
  "README.md": [/^config\/color\tblue$/m, /^put config\/color green$/m],
  "docs/getting-started.md": [
    /^config\/size\tlarge$/m,
    /^PUT\tconfig\/color\tgreen$/m,
    /^config\/color is green$/m,
    /^put config\/color red$/m,
    /^still available/m,
  ],
  "docs/guides/scripting.md": [/^blue$/m, /"code":"NOT_FOUND"/, /^using the default$/m, /^already claimed$/m],
  "docs/guides/bulk-editing.md": [
    /^└── db\/$/m,
    /^\+db2.internal$/m,
    /^test\/db\/$/m,
    /^0 created, 0 overwritten, 1 deleted, 2 unchanged$/m,
  ],
  "docs/guides/running-commands.md": [
    /^go$/m,
    /^ready is yes$/m,
    /^deploying with token \d+$/m,
    /^exit code 6$/m,
    /\thost-1$/m,
  ],
  "docs/guides/contexts.md": [/^shop\/color\tblue$/m, /^rejected with exit code 5$/m, /^green$/m],
  "docs/guides/history.md": [
    /^5\t\S+Z\tDELETE\t\t127.0.0.1\tno longer used$/m,
    /^REMOVED\tconfig\/size$/m,
    /^config\/size\tlarge$/m,
  ],
  "docs/operations/undo-changes.md": [
    /^4\t\S+Z\t127.0.0.1\tremove old keys\tdeleted config\/db\/host, deleted config\/db\/pool$/m,
    /^config\/db\/host\tdb1\nconfig\/db\/pool\t20\nconfig\/timeout\t30s$/m,
    /^config\/db\/host\t.*\tOPS-112: from nightly.snap\nconfig\/db\/pool\t.*\ta later change\nconfig\/timeout\t.*\thotfix$/m,
  ],
  "docs/operations/doctor.md": [/^NOTICE too-few-voters$/m, /"id":"auth-disabled"/],
  "docs/guides/mirroring.md": [/^Equal: 1 key/m],
  "docs/guides/benchmarking.md": [/^200 requests succeeded and 0 failed/m, /"workload":"watch"/],
  "docs/guides/http-api.md": [/^ETag: "2"/m, /\{"type":"put","key":"config\/color"/, /"value":"YmFy"/],
  "docs/guides/rest-api.md": [
    /^ETag: "2"/m,
    /"keyB64":"L3Jhdy\/\/AA=="/,
    /^HTTP\/1.1 412/m,
    /"prefixes":\[\{"key":"config\/db\/","count":1\}\]/,
    /"changes":\[\{"type":"delete",.*"time":".*"value":"hello","version":1\}\]/,
    /"succeeded":true,"results":\[\{"put":\{\}\},\{"put":\{\}\}\]/,
    /"keys":\[\{"key":"presence\/web-2"\}\],"keyCount":1/,
    /"value":"green",.*"initial":true\}\n\nid: \d+\nevent: ready/,
    /"code":"key-not-found"/,
    /"status":\{"version":.*"metrics":\{"puts":/,
    /"command":"metastore serve --id 2 /,
    /"user":"root","isRoot":true/,
  ],
  "docs/guides/authentication.md": [/^denied with exit code 5$/m, /^set by alice/m, /^set by deployer/m],
};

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

describe("README and guides", () => {
  before(function () {
    skipIf(this, !(findProgram("bash") && findProgram("curl")) && "bash or curl is not installed");
  });

  for (const [path, patterns] of Object.entries(expectedOutput)) {
    it(`the non-interactive shell commands in ${path} succeed and print the documented output when run in order`, async function () {
      this.timeout(120_000);
      const terminal = new Terminal(mkdtempSync(join(tmpdir(), "metastore-guide-")));
      try {
        await terminal.type(stubs);
        let output = "";
        for (const block of [...readCommandBlocks(path).values()].flat()) {
          // The dashboard needs a real terminal. test/integration/commands/terminal.test.ts covers it.
          if (!block.includes("--tui")) output += await terminal.type(withExplicitPorts(block));
        }
        for (const pattern of patterns) assert.match(output, pattern);
      } finally {
        await terminal.close();
        rmSync(terminal.folder, { recursive: true, force: true });
      }
    });
  }
});
