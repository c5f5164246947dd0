import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import {
  cleanUp,
  metastore,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

/** A module hook that makes rocksdb-native unresolvable. */
const resolve = `function resolve(name, context, next) {
  if (name === "rocksdb-native") throw new Error("it is not installed");
  return next(name, context);
}`;
const moduleOf = (source: string): string => `data:text/javascript,${encodeURIComponent(source)}`;
const hooks = `import { registerHooks } from "node:module"; registerHooks({ resolve: ${resolve} });`;
const env = { NODE_OPTIONS: `--import ${moduleOf(hooks)}` };

describe("metastore serve --storage rocksdb if the rocksdb-native package is not installed", function () {
  this.timeout(60_000);
  let server: TestServer | undefined;

  after(async () => {
    await server?.stop();
    cleanUp();
  });

  it("explains how to install the package and writes no member data to the data directory", async () => {
    const folder = temporaryFolder();
    const dataDir = join(folder, "data");
    const listen = ["--listen-client-urls", "http://127.0.0.1:0", "--listen-peer-urls", "http://127.0.0.1:0"];
    const flags = ["serve", "--storage", "rocksdb", "--data-dir", dataDir, ...listen];
    const { exitCode, stderr } = await metastore(flags, { env });
    assert.match(
      stderr,
      /--storage rocksdb needs the module rocksdb-native.*\n.*npm install rocksdb-native@/,
    );
    assert.equal(exitCode, 2);
    assert.equal(existsSync(join(dataDir, "member")), false);
    server = await startTestServer({ dataDir: folder });
    const client = connect({ endpoints: server.endpoint });
    await client.kv.put("a", "b");
    client.destroy();
  });
});
