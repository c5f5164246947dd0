import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { describeDifference, runTraceFile, traceFilesBelow } from "../../../raft-traces/trace-file.ts";
import { skip } from "../../../support/harness/skip.ts";

const root = fileURLToPath(new URL("../../../../", import.meta.url));
const ours = join(root, "test/raft-traces/testdata");
const publicTraces = process.env["METASTORE_RAFT_TRACES"] ?? join(root, "..", "shared", "raft", "testdata");

function defineTraceTests(folder: string): void {
  for (const path of traceFilesBelow(folder)) {
    it(relative(folder, path).replace(/\.txt$/, ""), () => {
      const { difference } = runTraceFile(path);
      assert.ok(difference === undefined, difference && describeDifference(difference));
    });
  }
}

describe("MetaStore's Raft traces match byte for byte:", () => defineTraceTests(ours));

describe("The traces of etcd-io/raft match byte for byte:", () => {
  if (existsSync(publicTraces)) defineTraceTests(publicTraces);
  else {
    it("is skipped because the folder with the trace files is missing", function () {
      skip(
        this,
        `the folder ${relative(root, publicTraces)} does not exist; set METASTORE_RAFT_TRACES to the testdata folder of etcd-io/raft`,
      );
    });
  }
});
