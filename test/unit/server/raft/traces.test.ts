import assert from "node:assert/strict";
import { join, relative } from "node:path";
import { go } from "../../../compatibility/etcd-suites/programs.ts";
import { describeDifference, runTraceFile, traceFilesBelow } from "../../../raft-traces/trace-file.ts";
import { findProgram, repositoryRoot } from "../../../support/harness/index.ts";
import { skipIf } from "../../../support/harness/skip.ts";

function assertPasses(path: string): void {
  const { difference } = runTraceFile(path);
  assert.ok(difference === undefined, difference && `${path}, ${describeDifference(difference)}`);
}

describe("The Raft core, replaying MetaStore's traces", () => {
  const folder = join(repositoryRoot, "test/raft-traces/testdata");
  for (const path of traceFilesBelow(folder)) {
    it(`passes ${relative(folder, path)}`, () => assertPasses(path));
  }
});

describe("The Raft core, replaying the traces of etcd-io/raft", function () {
  // Go may have to download the module first.
  this.timeout(300_000);

  it("passes every trace in the pinned Go module", function () {
    skipIf(this, findProgram("go") === undefined && "requires go on the PATH");
    const module: { Dir: string } = JSON.parse(go("mod", "download", "-json", "go.etcd.io/raft/v3"));
    const paths = traceFilesBelow(module.Dir);
    assert.ok(paths.length >= 41, `version 3.7.0 has 41 traces, but ${module.Dir} has ${paths.length}`);
    for (const path of paths) assertPasses(path);
  });
});
