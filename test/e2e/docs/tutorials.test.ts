/** Runs the commands of each self-contained guide. The README's commands are in `smoke/readme.test.ts`. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { findProgram } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { openTerminalBesideDecoy } from "./decoy.ts";
import { runPage } from "./run-page.ts";

/** For each page, the output that its text promises. */
const expectedOutput: Record<string, readonly RegExp[]> = {
  "docs/getting-started.md": [
    /^demo\/size\tlarge$/m,
    /^Restored the earlier state of 2 keys at revision 6\.$/m,
    /^demo\/color\tblue\ndemo\/size\tlarge\ndemo\/timeout\t30s$/m,
    /^PUT\tdemo\/color\tgreen$/m,
    /^demo\/color is green$/m,
    /^put demo\/color red$/m,
  ],
  "docs/concepts/guarantees.md": [
    /^demo\/db\/pool\t20\ndemo\/web\/pool\t8$/m,
    /^exit code 6, and the rate is 0$/m,
    /metastore undo auth:\S+$.*^exit code 6, because the role stays$/ms,
    /^the size is small$/m,
    /^20000 created/m,
    /^exit code 6, because the object stays$/m,
  ],
  "docs/guides/scripting.md": [
    /^blue$/m,
    /"code":"NOT_FOUND"/,
    /^using the default$/m,
    /^already claimed$/m,
    /^exit code 1, and the pool is 20 again$/m,
    /^exit code 2, and the release is still v1.yaml$/m,
  ],
  "docs/guides/bulk-editing.md": [
    /^└── db\/$/m,
    /^\+db2.internal$/m,
    /^demo\/test\/db\/$/m,
    /^CHANGED\tdemo\/config\/color$/m,
    /Plan: 0 created, 1 overwritten, 0 deleted, 1 unchanged/,
  ],
  "docs/guides/configuration.md": [
    /^CHANGED\tdemo\/app\/pool$/m,
    /^the sync exits with 6$/m,
    /^Took over 1 key/m,
    /^REMOVED\tdemo\/app\/debug$/m,
    /^the check exits with 6$/m,
    /^demo\/prod\/db\/host\tprod-db\ndemo\/prod\/pool\t40$/m,
    /^db2\n30$/m,
    /\t\w+ Shrink the pool\t/,
    /^the service has a pool of 30 again$/m,
    /"demo\/app\/db\/password": ?"not-in-git"/,
    /^sending the report$/m,
    /^the second host exits with 6$/m,
  ],
  "docs/guides/running-commands.md": [
    /^go$/m,
    /^demo\/ready is yes$/m,
    /^deploying with token \d+$/m,
    /^exit code 6$/m,
    /\thost-1$/m,
  ],
  "docs/guides/contexts.md": [/^demo\/shop\/color\tblue$/m, /^rejected with exit code 5$/m, /^green$/m],
  "docs/operations/undo-changes.md": [
    /^op3-\w{10}\+1@demo\/\t\S+Z\t\S+ \(unverified, 127.0.0.1\)\tremove old keys\tdeleted demo\/db\/host, deleted demo\/db\/pool$/m,
    /^Restored the earlier state of 2 keys at revision 6\.$/m,
    /^demo\/db\/host\tdb1\ndemo\/db\/pool\t20\ndemo\/timeout\t30s$/m,
    /^4\t\S+Z\tDELETE\t\t\S+ \(unverified, 127.0.0.1\)\tremove old keys$/m,
    /^REMOVED\tdemo\/db\/host$/m,
    /^0 created, 0 overwritten, 2 deleted/m,
  ],
  "docs/guides/mirroring.md": [/^Equal: 1 key/m],
  "docs/guides/http-api.md": [/^ETag: "2"/m, /\{"type":"put","key":"demo\/color"/, /"value":"YmFy"/],
  "docs/guides/rest-api.md": [
    /^ETag: "2"/m,
    /"keyB64":"ZGVtby9yYXcv\/wA="/,
    /^HTTP\/1.1 412/m,
    /"prefixes":\[\{"key":"demo\/db\/","count":1\},\{"key":"demo\/presence\/","count":1\},\{"key":"demo\/raw\/","count":1\}\]/,
    /"changes":\[\{"type":"delete",.*"time":".*"value":"hello","version":1\}\]/,
    /"succeeded":true,"results":\[\{"put":\{\}\},\{"put":\{\}\}\]/,
    /"keys":\[\{"key":"demo\/presence\/web-2"\}\],"keyCount":1/,
    /"value":"green",.*"initial":true\}\n\nid: \d+\.[\da-f]{16}\nevent: ready/,
    /"code":"key-not-found"/,
    /"status":\{"version":.*"metrics":\{"puts":/,
    /"command":"metastore serve --id 2 /,
    /"user":"root","isRoot":true/,
  ],
  "docs/guides/authentication.md": [/^denied with exit code 5$/m, /^set by alice/m, /^set by deployer/m],
};

describe("The guides", () => {
  before(function () {
    skipIf(this, !(findProgram("bash") && findProgram("curl")) && "bash or curl is not installed");
  });

  for (const [path, patterns] of Object.entries(expectedOutput)) {
    it(`the non-interactive shell commands in ${path} succeed and print the documented output when run in order`, async function () {
      this.timeout(120_000);
      const output = await runPage(path);
      for (const pattern of patterns) assert.match(output, pattern);
    });
  }

  const faults = {
    "cannot create its directory": "export TMPDIR=/dev/null",
    "prints nothing": 'metastore() { [ "$1" != playground ] && command metastore "$@"; }',
  };
  for (const [what, fault] of Object.entries(faults)) {
    it(`do not reach the reader's cluster if the playground ${what}`, async function () {
      this.timeout(120_000);
      for (const path of ["README.md", "docs/guides/contexts.md", "docs/guides/http-api.md"])
        assert.match(await runPage(path, `set +e; ${fault}`), /invalid endpoint|no endpoint given/);
    });
  }

  it("run beside a decoy that detects a command without a playground", async function () {
    this.timeout(60_000);
    for (const variables of ["", "ETCDCTL_ENDPOINTS=", "ETCDCTL_ENDPOINTS= METASTORE_CONFIG=none"]) {
      const { terminal, close } = await openTerminalBesideDecoy();
      await terminal.type(`${variables} metastore get a --timeout 1s || true`);
      await assert.rejects(close(), /has connected/);
    }
  });

  it("use a playground that ignores the reader's variables, and is deleted when its shell exits", async function () {
    this.timeout(60_000);
    const { terminal, close } = await openTerminalBesideDecoy();
    const output = await terminal
      .type(`
      export METASTORE_CONTEXT=real METASTORE_CACERT=real.pem ETCDCTL_USER=real:real METASTORE_CHANGES=real
      eval "$(metastore playground --shell $$)"
      metastore put demo/a 1
      env | grep -E '^(METASTORE|ETCD)'`)
      .finally(close);
    assert.doesNotMatch(output, /=real|^ETCD_/m);
    const [, folder = ""] = /^METASTORE_CONFIG=(.*)contexts/m.exec(output) ?? assert.fail(output);
    await until(() => !existsSync(folder), "the playground's directory is removed", 20_000);
  });
});
