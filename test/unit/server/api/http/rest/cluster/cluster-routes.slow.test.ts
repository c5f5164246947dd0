import assert from "node:assert/strict";
import { join } from "node:path";
import type { MemberSample } from "../../../../../../../src/lib/api/member-sample.ts";
import type { ClusterStatus } from "../../../../../../../src/lib/api/rest-types.ts";
import { parseMetrics } from "../../../../../../../src/lib/metrics/metrics-parser.ts";
import type { RunningServer } from "../../../../../../../src/server/server.ts";
import { until } from "../../../../../../support/harness/polling.ts";
import { freePorts } from "../../../../../../support/harness/ports.ts";
import type { ServerFixture } from "../../../../server-fixture.ts";
import { newServerFixture } from "../../../auth-fixture.ts";

describe("GET /v1/cluster", function () {
  this.timeout(30_000);
  let fixture: ServerFixture;
  let servers: RunningServer[];
  before(async () => {
    fixture = await newServerFixture();
    const urls = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
    const starts = urls.map((url, i) =>
      fixture.start({
        name: `m${i}`,
        "data-dir": join(fixture.folder, `m${i}`),
        "listen-peer-urls": url,
        "initial-advertise-peer-urls": url,
        "heartbeat-interval": 30,
        "election-timeout": 300,
        "initial-cluster": urls.map((each, j) => `m${j}=${each}`).join(","),
      }),
    );
    servers = await Promise.all(starts);
  });
  after(() => fixture.end());

  /** Polls the first member until both members satisfy a condition, and returns them. */
  function membersOnce(isDone: (own: MemberSample, other: MemberSample) => boolean) {
    return until(async () => {
      const response = await fetch(`http://${servers[0]?.addresses.client[0]}/v1/cluster`);
      assert.equal(response.status, 200);
      const { members } = (await response.json()) as ClusterStatus<MemberSample>;
      const [own, other] = members.toSorted((left, right) => left.name.localeCompare(right.name));
      assert.ok(own !== undefined && other !== undefined);
      return isDone(own, other) && { own, other };
    });
  }

  it("returns each member's own status and metrics", async () => {
    const client = fixture.connect(servers[1] as RunningServer);
    await client.put("key", "value");
    for (let i = 0; i < 3; i++) await client.get("key");
    const { own, other } = await membersOnce(
      (own, other) => own.metrics?.keys === 1 && other.metrics?.keys === 1,
    );
    assert.deepEqual([own.metrics?.ranges, other.metrics?.ranges], [0, 3]);
    assert.deepEqual([other.status?.revision, other.endpoint], [2, servers[1]?.addresses.client[0]]);
    assert.equal(other.metrics?.fsync?.counts.length, (other.metrics?.fsync?.bounds.length ?? 0) + 1);
  });

  it("returns every value that the terminal dashboard extracts from /metrics", async () => {
    const { own } = await membersOnce((own) => own.metrics?.peerRoundTrip !== undefined);
    const scraped = parseMetrics(await (await fetch(`http://${own.endpoint}/metrics`)).text());
    assert.deepEqual(Object.keys(own.metrics ?? {}), Object.keys(JSON.parse(JSON.stringify(scraped))));
  });

  it("responds without a leader, and gives a stopped member a failure text", async () => {
    await servers[1]?.kill();
    const { own, other } = await membersOnce((own, other) => !own.status?.leaderId && !other.status);
    assert.deepEqual(own.status?.errors, ["etcdserver: no leader"]);
    assert.deepEqual([other.failure, other.isLate], ["not connected", false]);
  });
});
