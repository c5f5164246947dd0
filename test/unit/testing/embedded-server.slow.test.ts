import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { UsageError } from "../../../src/index.ts";
import { type ServerOptions, startServer } from "../../../src/testing/index.ts";

describe("startServer for embedding", function () {
  this.timeout(60_000);
  let dataDir: string;
  beforeEach(() => {
    dataDir = mkdtempSync(join(tmpdir(), "metastore-embedded-"));
  });
  afterEach(() => rmSync(dataDir, { recursive: true }));

  it("keeps its data across restarts, and ends its clients when it closes", async () => {
    const first = await startServer({ dataDir });
    const client = first.connect();
    await client.kv.put("a", "kept");
    await first[Symbol.asyncDispose]();
    await assert.rejects(client.get("a"), /closed/);
    const second = await startServer({ dataDir });
    assert.equal((await second.connect().get("a"))?.string(), "kept");
    await second.close();
  });

  it("keeps using its relative directories after the application changes its working directory", async () => {
    const original = process.cwd();
    process.chdir(dataDir);
    const starting = startServer({ dataDir: "data", flags: { "wal-dir": "wal" } });
    mkdirSync("other");
    process.chdir("other");
    try {
      await (await starting).close();
    } finally {
      process.chdir(original);
    }
    assert.deepEqual(readdirSync(dataDir).sort(), ["data", "other", "wal"]);
  });

  it("rejects a locked data directory and a port that is in use with UsageError", async () => {
    const server = await startServer({ dataDir: join(dataDir, "a") });
    const port = Number(server.endpoints[0]?.split(":")[1]);
    await assert.rejects(startServer({ dataDir: join(dataDir, "a") }), UsageError);
    await assert.rejects(startServer({ dataDir: join(dataDir, "b"), port }), UsageError);
    await server.close();
  });

  it("stops waiting for a quorum when the signal fires, and unlocks the data directory", async () => {
    const controller = new AbortController();
    const reason = new Error("cancelled by the test");
    const flags = {
      name: "a",
      "initial-cluster": "a=http://127.0.0.1:1,b=http://127.0.0.1:2",
      "initial-advertise-peer-urls": "http://127.0.0.1:1",
      "listen-peer-urls": "http://127.0.0.1:0",
    };
    const log = (line: string): void => {
      if (line.includes("listening for peer connections")) controller.abort(reason);
    };
    await assert.rejects(startServer({ dataDir, flags, log, signal: controller.signal }), reason);
    await (await startServer({ dataDir })).close();
  });

  it("stops after a fatal error, reports it and unlocks the data directory", async () => {
    const failure = new Error("the log is broken");
    const log = (line: string): void => {
      if (line.includes("finished scheduled compaction")) throw failure;
    };
    let onFatal: (error: Error) => void = () => {};
    const reported = new Promise<Error>((resolve) => {
      onFatal = resolve;
    });
    const server = await startServer({ dataDir, log, onFatal });
    const client = server.connect({ timeoutMs: 500 });
    const { header } = await client.kv.put("a", "1", { timeoutMs: 30_000 });
    client.kv.compact(header.revision).catch(() => {});
    assert.equal(await reported, failure);
    await (await startServer({ dataDir })).close();
    await server.close();
  });

  it("rejects missing and conflicting options", async () => {
    await assert.rejects(startServer({} as ServerOptions), /dataDir must be a path, not undefined/);
    const flags = { "listen-client-urls": "http://127.0.0.1:0" };
    await assert.rejects(
      startServer({ dataDir, port: 0, flags }),
      /remove "listen-client-urls" from the flags/,
    );
  });
});
