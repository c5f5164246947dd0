import assert from "node:assert/strict";
import { join } from "node:path";
import { findMembers } from "../../../../src/cli/cluster/discovery.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import { type RunningServer, startServer } from "../../../../src/server/server.ts";
import { ServerFixture } from "../server-fixture.ts";

const token = "t-1";
const registry = `/_etcd/registry/${token}`;

describe("Discovery of the initial members through an existing cluster (--discovery-endpoints)", () => {
  let fixture: ServerFixture;
  const started: RunningServer[] = [];
  beforeEach(() => {
    fixture = new ServerFixture();
  });
  afterEach(async () => {
    await Promise.all(started.splice(0).map((server) => server.close()));
    await fixture.end();
  });

  const start = async (name: string, endpoint: string): Promise<RunningServer> => {
    const config = fixture.config({
      name,
      "data-dir": join(fixture.folder, name),
      "initial-advertise-peer-urls": `unix://${join(fixture.folder, `${name}.sock`)}`,
      "listen-peer-urls": `unix://${join(fixture.folder, `${name}.sock`)}`,
      "discovery-endpoints": endpoint,
      "discovery-token": token,
    });
    const server = await startServer(config, undefined, findMembers);
    started.push(server);
    return server;
  };

  it("forms a cluster of the configured size over Unix sockets, and rejects additional members", async function () {
    this.timeout(20_000);
    const service = await fixture.start();
    const endpoint = service.addresses.client[0] ?? "";
    const client = fixture.connect(service);
    await assert.rejects(start("early", endpoint), /_config\/size does not contain a valid cluster size/);
    await client.kv.put(`${registry}/_config/size`, "2");
    const [a, b] = await Promise.all([start("a", endpoint), start("b", endpoint)]);
    assert.equal(a.clusterId, b.clusterId);
    await fixture.connect(a).kv.put("k", "v");
    assert.equal((await fixture.connect(b).get("k"))?.value.toString(), "v");
    await assert.rejects(start("late", endpoint), (error) => {
      assert.ok(error instanceof UsageError);
      return /is full: 2 other members have already registered/.test(error.message);
    });
  });

  it("rejects a configured cluster size that is not a positive integer (GHSA-9gp7-6833-wv89)", async () => {
    const service = await fixture.start();
    for (const size of ["-1", "0", "1.5", "NaN", "1e99", ""]) {
      await fixture.connect(service).kv.put(`${registry}/_config/size`, size);
      await assert.rejects(
        start("a", service.addresses.client[0] ?? ""),
        /_config\/size does not contain a valid cluster size/,
        size,
      );
    }
  });

  it("does not contact the discovery service on a restart", async function () {
    this.timeout(20_000);
    const service = await fixture.start();
    await fixture.connect(service).kv.put(`${registry}/_config/size`, "1");
    const first = await start("a", service.addresses.client[0] ?? "");
    await first.close();
    started.splice(0);
    const second = await start("a", "127.0.0.1:1");
    assert.equal(second.memberId, first.memberId);
  });
});
