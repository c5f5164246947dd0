/** Runs the commands of each self-contained guide. The README's commands are in `smoke/readme.test.ts`. */
import assert from "node:assert/strict";
import { findProgram } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { runPage } from "./run-page.ts";

/** For each page, the output that its text promises. */
const expectedOutput: Record<string, readonly RegExp[]> = {
  "docs/getting-started.md": [
    /^config\/size\tlarge$/m,
    /^Restored 2 keys at revision 6\.$/m,
    /^config\/color\tblue\nconfig\/size\tlarge\nconfig\/timeout\t30s$/m,
    /^PUT\tconfig\/color\tgreen$/m,
    /^config\/color is green$/m,
    /^put config\/color red$/m,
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
  "docs/operations/undo-changes.md": [
    /^4\t\S+Z\t\S+ \(unverified, 127.0.0.1\)\tremove old keys\tdeleted config\/db\/host, deleted config\/db\/pool$/m,
    /^Restored 2 keys at revision 6\.$/m,
    /^config\/db\/host\tdb1\nconfig\/db\/pool\t20\nconfig\/timeout\t30s$/m,
    /^4\t\S+Z\tDELETE\t\t\S+ \(unverified, 127.0.0.1\)\tremove old keys$/m,
    /^REMOVED\tconfig\/db\/host$/m,
    /^0 created, 0 overwritten, 2 deleted/m,
  ],
  "docs/operations/doctor.md": [/^NOTICE too-few-voters$/m, /"id":"auth-disabled"/],
  "docs/guides/mirroring.md": [/^Equal: 1 key/m],
  "docs/guides/http-api.md": [/^ETag: "2"/m, /\{"type":"put","key":"config\/color"/, /"value":"YmFy"/],
  "docs/guides/rest-api.md": [
    /^ETag: "2"/m,
    /"keyB64":"L3Jhdy\/\/AA=="/,
    /^HTTP\/1.1 412/m,
    /"prefixes":\[\{"key":"config\/db\/","count":1\}\]/,
    /"changes":\[\{"type":"delete",.*"time":".*"value":"hello","version":1\}\]/,
    /"succeeded":true,"results":\[\{"put":\{\}\},\{"put":\{\}\}\]/,
    /"keys":\[\{"key":"presence\/web-2"\}\],"keyCount":1/,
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
});
