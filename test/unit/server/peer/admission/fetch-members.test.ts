import assert from "node:assert/strict";
import { createServer, type RequestListener, type Server } from "node:http";
import { SystemClock } from "../../../../../src/lib/clock.ts";
import { UsageError } from "../../../../../src/lib/errors.ts";
import { unknownIdentityInfo } from "../../../../../src/server/node/index.ts";
import { fetchMembers, findDuplicateProcess, peerLimits } from "../../../../../src/server/peer/index.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";
import { CLUSTER_ID, PeerFixture } from "../peer-fixture.ts";

const clock = new SystemClock();

describe("Fetching the member list from peer URLs", () => {
  const fixture = new PeerFixture();
  const servers: Server[] = [];
  afterEach(async () => {
    await fixture.close();
    for (const server of servers.splice(0)) {
      server.closeAllConnections();
      server.close();
    }
  });

  async function startServer(listener: RequestListener): Promise<string> {
    const server = createServer(listener);
    servers.push(server);
    return `http://127.0.0.1:${await listenOnLoopback(server)}`;
  }

  it("returns the members and the cluster id with all 64 bits of each id intact", async () => {
    const { url } = await fixture.member(2n ** 64n - 2n);
    const { clusterId, members } = await fetchMembers([url], undefined, 1_000, clock);
    assert.equal(clusterId, CLUSTER_ID);
    assert.deepEqual(members, [
      { id: 2n ** 64n - 2n, name: `m${2n ** 64n - 2n}`, peerUrls: [url], clientUrls: [], isLearner: false },
    ]);
  });

  it("detects a second process running as this member only if that process has the same member id and belongs to the same cluster", async () => {
    const member = await fixture.member(5n);
    const urls = ["http://127.0.0.1:1", member.url];
    const find = (memberId: bigint, fingerprint: string) =>
      findDuplicateProcess({ memberId, clusterId: CLUSTER_ID }, fingerprint, urls, (peerUrls) =>
        fetchMembers(peerUrls, undefined, 1_000, clock),
      );
    assert.equal(await find(5n, "x"), undefined);
    member.identityInfo = { ...unknownIdentityInfo, clusterFingerprint: "x" };
    assert.equal(await find(5n, "x"), member.url);
    assert.equal(await find(5n, "y"), undefined);
    assert.equal(await find(6n, "x"), undefined);
  });

  it("tries the next URL if one fails", async () => {
    const { url } = await fixture.member(5n);
    const { members } = await fetchMembers(["http://127.0.0.1:1", "nonsense", url], undefined, 1_000, clock);
    assert.equal(members[0]?.id, 5n);
  });

  it("reports why each URL failed if none returns a member list", async () => {
    const silent = await startServer(() => {});
    const other = await startServer((_request, response) => response.end("[]"));
    const broken = await startServer((_request, response) => {
      response.setHeader("X-Etcd-Cluster-ID", "1");
      response.end("{");
    });
    const failing = await startServer((_request, response) => {
      response.statusCode = 500;
      response.end();
    });
    const endless = await startServer((_request, response) => {
      response.setHeader("X-Etcd-Cluster-ID", "1");
      response.end(Buffer.alloc(peerLimits.membersBytesMax + 1, 32));
    });
    const urls = [silent, other, broken, failing, endless, "http://127.0.0.1:1"];
    const error = await fetchMembers(urls, undefined, 100, clock).catch((each: unknown) => each);
    assert.ok(error instanceof UsageError);
    for (const part of [
      `${silent}: no response within 100 ms`,
      `${other}: the peer's response to GET /members has no cluster ID header`,
      `${broken}: the member list is not valid JSON`,
      `${failing}: unexpected HTTP status 500`,
      `${endless}: the peer's member list is too large: the limit is ${peerLimits.membersBytesMax} bytes`,
      "http://127.0.0.1:1: connect ECONNREFUSED",
    ]) {
      assert.ok(error.message.includes(part), `${part}\n${error.message}`);
    }
  });
});
