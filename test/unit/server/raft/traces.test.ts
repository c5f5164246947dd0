import { join, relative } from "node:path";
import { assertTracePasses, traceFilesBelow } from "../../../raft-traces/trace-file.ts";
import { repositoryRoot } from "../../../support/harness/index.ts";

describe("The Raft core, replaying MetaStore's traces", () => {
  const folder = join(repositoryRoot, "test/raft-traces/testdata");
  for (const path of traceFilesBelow(folder)) {
    it(`passes ${relative(folder, path)}`, () => assertTracePasses(path));
  }
});
