import assert from "node:assert/strict";
import { go } from "../../../compatibility/etcd-suites/programs.ts";
import { assertTracePasses, traceFilesBelow } from "../../../raft-traces/trace-file.ts";
import { findProgram } from "../../../support/harness/index.ts";
import { skipIf } from "../../../support/harness/skip.ts";

describe("The Raft core, replaying the traces of etcd-io/raft", function () {
  // Go may have to download the module first.
  this.timeout(300_000);

  it("passes every trace in the pinned Go module", function () {
    skipIf(this, findProgram("go") === undefined && "requires go on the PATH");
    const module: { Dir: string } = JSON.parse(go("mod", "download", "-json", "go.etcd.io/raft/v3"));
    const paths = traceFilesBelow(module.Dir);
    assert.ok(paths.length >= 41, `version 3.7.0 has 41 traces, but ${module.Dir} has ${paths.length}`);
    for (const path of paths) assertTracePasses(path);
  });
});
