import assert from "node:assert/strict";
import { alarmType } from "../../../../../src/codec/index.ts";
import { AssertionError } from "../../../../../src/lib/assert.ts";
import { RequestError } from "../../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { noMetrics } from "../../../../../src/lib/metrics/metrics.ts";
import { createHealthChecks } from "../../../../../src/server/api/http/health.ts";
import { isBlocked, until } from "../../../../support/harness/polling.ts";
import { assertExposed } from "../../../../support/metrics.ts";
import { failReads, raiseAlarm, startTestNode, stub } from "../../../../support/test-node.ts";
import { HttpFixture } from "./http-fixture.ts";

describe("GET /health", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ surface: "client" });
  });
  afterEach(() => fixture.stop());

  it("responds with etcd's JSON and no trailing newline when the member is healthy", async () => {
    const response = await fixture.call("GET", "/health");
    assert.equal(response.status, 200);
    assert.equal(response.text, '{"health":"true","reason":""}');
    assert.equal(response.headers["content-type"], "text/plain; charset=utf-8");
    assert.equal(fixture.node.barriers, 1);
    await assertExposed(fixture.metrics, ["etcd_server_health_success 1", "etcd_server_health_failures 0"]);
  });

  it("responds with 503 and the name of the active alarm", async () => {
    await raiseAlarm(fixture.node, 1n, alarmType.noSpace);
    const response = await fixture.call("GET", "/health");
    assert.equal(response.status, 503);
    assert.equal(response.text, '{"health":"false","reason":"ALARM NOSPACE"}\n');
    assert.equal(response.headers["x-content-type-options"], "nosniff");
    await assertExposed(fixture.metrics, ["etcd_server_health_success 0", "etcd_server_health_failures 1"]);
  });

  it("ignores every alarm that is listed in an exclude parameter", async () => {
    await raiseAlarm(fixture.node, 1n, alarmType.noSpace);
    await raiseAlarm(fixture.node, 2n, alarmType.corrupt);
    const one = await fixture.call("GET", "/health?exclude=NOSPACE");
    assert.equal(one.text, '{"health":"false","reason":"ALARM CORRUPT"}\n');
    const both = await fixture.call("GET", "/health?exclude=NOSPACE&exclude=CORRUPT");
    assert.equal(both.status, 200);
  });

  it("reports RAFT NO LEADER without a leader, unless serializable=true is set", async () => {
    stub(fixture.node, { leaderId: 0n });
    const response = await fixture.call("GET", "/health");
    assert.equal(response.status, 503);
    assert.equal(response.text, '{"health":"false","reason":"RAFT NO LEADER"}\n');
    const local = await fixture.call("GET", "/health?serializable=true");
    assert.equal(local.status, 200);
    assert.equal(fixture.node.barriers, 0);
  });

  it("fails together with /readyz and names the operation if the disk has stalled, while liveness passes", async () => {
    stub(fixture.node, { diskStall: { operation: "read of db", durationMs: 3_200 } });
    for (const path of ["/health", "/readyz", "/readyz/linearizable_read"]) {
      const { status, text } = await fixture.call("GET", path);
      assert.equal(status, 503, path);
      assert.match(text, /disk stalled: the read of db has not completed for 3 s/);
    }
    for (const path of ["/livez", "/health?serializable=true"])
      assert.equal((await fixture.call("GET", path)).status, 200, path);
  });

  it("reports the error of a failed read", async () => {
    failReads(fixture.node, new RequestError("leaderChanged"));
    const response = await fixture.call("GET", "/health");
    assert.equal(response.text, '{"health":"false","reason":"RANGE ERROR:etcdserver: leader changed"}\n');
  });

  it("does not respond while the linearizable read is blocked", async () => {
    const barrier = Promise.withResolvers<void>();
    let isWaiting = false;
    fixture.node.reads.waitForReadIndex = () => {
      isWaiting = true;
      return barrier.promise;
    };
    const response = fixture.call("GET", "/health");
    await until(() => isWaiting);
    assert.ok(await isBlocked(response));
    barrier.resolve();
    assert.equal((await response).status, 200);
  });

  it("rejects methods other than GET with 405, as etcd does", async () => {
    for (const method of ["POST", "PUT", "DELETE"]) {
      const response = await fixture.call(method, "/health");
      assert.equal(response.status, 405);
      assert.equal(response.headers.allow, "GET");
      assert.equal(response.text, "Method Not Allowed\n");
    }
    assert.equal((await fixture.call("HEAD", "/health")).status, 405);
  });
});

describe("GET /livez and /readyz", () => {
  let fixture: HttpFixture;
  beforeEach(async () => {
    fixture = await HttpFixture.start({ surface: "metrics" });
  });
  afterEach(() => fixture.stop());

  it("respond with ok, and with one line per check if verbose is set", async () => {
    assert.equal((await fixture.call("GET", "/livez")).text, "ok\n");
    assert.equal((await fixture.call("GET", "/livez?verbose")).text, "[+]serializable_read ok\nok\n");
    const ready = await fixture.call("GET", "/readyz?verbose");
    assert.equal(ready.status, 200);
    assert.equal(
      ready.text,
      "[+]data_corruption ok\n[+]serializable_read ok\n[+]linearizable_read ok\n[+]non_learner ok\nok\n",
    );
    assert.equal(ready.headers["content-type"], "text/plain; charset=utf-8");
  });

  it("list every check if any of them fails, with the reason for each failure", async () => {
    await raiseAlarm(fixture.node, 1n, alarmType.corrupt);
    failReads(fixture.node, new RequestError("leaderChanged"));
    stub(fixture.node, { isLearner: true });
    const ready = await fixture.call("GET", "/readyz");
    assert.equal(ready.status, 503);
    assert.equal(
      ready.text,
      "[-]data_corruption failed: alarm activated: CORRUPT\n[+]serializable_read ok\n" +
        "[-]linearizable_read failed: etcdserver: leader changed\n" +
        "[-]non_learner failed: not supported for learner\n",
    );
    assert.equal((await fixture.call("GET", "/livez")).status, 200);
    await assertExposed(fixture.metrics, [
      'etcd_server_healthcheck{name="linearizable_read",type="readyz"} 0',
      'etcd_server_healthcheck{name="serializable_read",type="livez"} 1',
      'etcd_server_healthchecks_total{name="linearizable_read",status="error",type="readyz"} 1',
      'etcd_server_healthchecks_total{name="serializable_read",status="success",type="livez"} 1',
    ]);
  });

  it("succeed despite a NOSPACE alarm", async () => {
    await raiseAlarm(fixture.node, 1n, alarmType.noSpace);
    assert.equal((await fixture.call("GET", "/readyz")).status, 200);
    assert.equal((await fixture.call("GET", "/livez")).status, 200);
  });

  it("skip excluded checks and log a warning for unknown ones", async () => {
    stub(fixture.node, { isLearner: true });
    const ready = await fixture.call("GET", "/readyz?exclude=non_learner&exclude=nonsense&verbose");
    assert.equal(ready.status, 200);
    assert.match(ready.text, /\[\+\]non_learner excluded: ok\n/);
    assert.ok(
      fixture.lines.some(
        ({ message }) =>
          message === "ignoring unknown health check names in the request's ?exclude= parameter",
      ),
    );
  });

  it("log only a few hundred bytes of a request that excludes many long names", async () => {
    const query = Array.from({ length: 50 }, (_, i) => `exclude=${i}${"x".repeat(200)}`).join("&");
    assert.equal((await fixture.call("GET", `/livez?${query}`)).status, 200);
    const logged = JSON.stringify(fixture.lines);
    assert.ok(logged.includes("0xxx") && logged.length < 1_000, logged);
  });

  it("serve a single check by name, and 404 for an unknown name", async () => {
    assert.equal((await fixture.call("GET", "/livez/serializable_read")).text, "ok\n");
    stub(fixture.node, { isLearner: true });
    const single = await fixture.call("GET", "/readyz/non_learner");
    assert.equal(single.status, 503);
    assert.equal(single.text, "[-]non_learner failed: not supported for learner\n");
    assert.equal((await fixture.call("GET", "/readyz/linearizable_read")).status, 200);
    assert.equal((await fixture.call("GET", "/livez/linearizable_read")).status, 404);
    assert.equal((await fixture.call("GET", "/readyz/")).status, 404);
    assert.equal((await fixture.call("GET", "/readyz/%zz")).status, 404);
  });
});

describe("Health checks of a member that is loading a snapshot", () => {
  it("pass for liveness and fail for readiness", async () => {
    const fixture = await HttpFixture.start({ surface: "client" });
    try {
      fixture.node.state.release();
      assert.equal((await fixture.call("GET", "/livez")).status, 200);
      assert.equal((await fixture.call("GET", "/readyz/serializable_read")).status, 503);
    } finally {
      await fixture.stop();
    }
  });
});

describe("createHealthChecks", () => {
  it("rethrows an AssertionError instead of reporting it as a failed check", async () => {
    const node = await startTestNode();
    node.reads.waitForReadIndex = () => Promise.reject(new AssertionError("impossible"));
    const checks = createHealthChecks(node, noMetrics, silentLogger);
    const response = {} as Parameters<typeof checks.serveHealth>[1];
    await assert.rejects(checks.serveHealth(new URLSearchParams(), response), AssertionError);
  });
});
