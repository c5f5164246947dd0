import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { ClusterModel } from "../../../../src/monitor/model/cluster-model.ts";
import type { MemberSample } from "../../../../src/monitor/model/cluster-sample.ts";
import { updateModel } from "../../../../src/monitor/model/update-model.ts";
import {
  eventTexts,
  healthy,
  histogram,
  member,
  metrics,
  modelOf,
  sample,
  silent,
  status,
} from "../../cli/tui/samples.ts";

const states = (model: ClusterModel) => model.members.map(({ name, state }) => `${name} ${state}`);
const roles = (model: ClusterModel) => model.members.map(({ name, role }) => `${name} ${role}`);
const repeat = <T>(times: number, value: T): T[] => Array.from({ length: times }, () => value);

describe("updateModel (the dashboard's model of the cluster)", () => {
  it("reports the roles and voter counts of a healthy cluster", () => {
    const model = modelOf(healthy);
    assert.equal(model.health, "healthy");
    assert.deepEqual(roles(model), ["n1 leader", "n2 follower", "n3 follower"]);
    assert.deepEqual([model.votersReady, model.voters, model.learners], [3, 3, 0]);
    assert.deepEqual([model.revision, model.term, model.leaderId], [1_284_551, 14, "a1"]);
    assert.deepEqual(eventTexts(model), ["cluster: watching 3 members; n1 is the leader in term 14"]);
  });

  it("sorts members by name, comparing numbers numerically", () => {
    const model = modelOf([member(10), member(9), member(1)]);
    assert.deepEqual(
      model.members.map(({ name }) => name),
      ["n1", "n9", "n10"],
    );
  });

  it("emits events when a member becomes unreachable and when it is back", () => {
    const model = modelOf(
      healthy,
      [member(1), member(2), silent(3)],
      [member(1), member(2), silent(3)],
      healthy,
    );
    assert.equal(model.health, "healthy");
    assert.deepEqual(eventTexts(model).slice(1), [
      "n3: is unreachable: connection refused",
      "n3: is back after 2 s",
    ]);
  });

  it("keeps the last status of an unreachable member, marked as stale", () => {
    const lost = modelOf(healthy, [member(1), member(2), silent(3)]);
    const [, , third] = lost.members;
    assert.equal(third!.state, "unreachable");
    assert.equal(third!.isCurrent, false);
    assert.equal(third!.status?.index, 2_901_337);
    assert.equal(third!.lag, undefined);
    assert.equal(lost.health, "degraded");
    assert.equal(lost.votersReady, 2);
  });

  it("emits an event for a new leader, with the term and the previous leader", () => {
    const elected = status({ leaderId: "a2", term: 15 });
    const model = modelOf(healthy, [
      silent(1),
      member(2, { status: elected }),
      member(3, { status: elected }),
    ]);
    assert.equal(model.leaderId, "a2");
    assert.deepEqual(eventTexts(model).slice(1), [
      "n1: is unreachable: connection refused",
      "n2: became leader, term 15 (was n1)",
    ]);
  });

  it("emits events for the loss of the leader and for the next election", () => {
    const none = status({ leaderId: undefined, term: 15, errors: ["etcdserver: no leader"] });
    const elected = status({ leaderId: "a3", term: 16 });
    const without = [silent(1), member(2, { status: none }), member(3, { status: none })];
    const model = modelOf(healthy, without, [
      silent(1),
      member(2, { status: elected }),
      member(3, { status: elected }),
    ]);
    const between = modelOf(healthy, without);
    assert.equal(between.health, "noLeader");
    assert.deepEqual(roles(between), ["n1 unknown", "n2 candidate", "n3 candidate"]);
    assert.deepEqual(eventTexts(model).slice(2), [
      "cluster: no leader (was n1)",
      "n3: became leader, term 16 (was n1)",
    ]);
  });

  it("emits an event when the same member is re-elected in a later term", () => {
    const again = status({ term: 15 });
    const model = modelOf(
      healthy,
      healthy.map((each) => ({ ...each, status: again })),
    );
    assert.deepEqual(eventTexts(model).slice(1), ["n1: was re-elected, term 15"]);
  });

  it("shows the leader of an older term as a follower", () => {
    const newer = status({ leaderId: "a2", term: 15 });
    const model = modelOf([member(1), member(2, { status: newer }), member(3, { status: newer })]);
    assert.deepEqual(roles(model), ["n1 follower", "n2 leader", "n3 follower"]);
    assert.equal(model.leaderId, "a2");
  });

  it("reports no quorum if too few voters respond, not counting learners", () => {
    const learner = member(4, { isLearner: true, status: status({ isLearner: true }) });
    const model = modelOf([member(1), silent(2), silent(3), learner]);
    assert.equal(model.health, "noQuorum");
    assert.deepEqual([model.votersReady, model.voters, model.learners], [1, 3, 1]);
  });

  it("distinguishes members that are slow to respond from unreachable ones", () => {
    const late = (number: number) => ({ ...silent(number, "request timed out"), isLate: true });
    const one = modelOf(healthy, [member(1), member(2), late(3)], healthy);
    assert.deepEqual(eventTexts(one).slice(-2), [
      "n3: is slow to respond",
      "n3: is responding again after 1 s",
    ]);
    const all = modelOf([late(1), late(2), late(3)]);
    assert.equal(all.health, "late");
    assert.equal(modelOf([member(1), late(2), silent(3)]).health, "late", "with n2 there is a quorum");
    assert.equal(modelOf([member(1), silent(2), silent(3), late(4), late(5)]).health, "late");
    assert.equal(modelOf([member(1), silent(2), silent(3), silent(4), late(5)]).health, "noQuorum");
    const gone = modelOf(
      healthy,
      [member(1), member(2), late(3)],
      [member(1), member(2), silent(3, "request timed out")],
    );
    assert.deepEqual(states(gone), ["n1 healthy", "n2 healthy", "n3 unreachable"]);
    assert.equal(eventTexts(gone).at(-1), "n3: is unreachable: request timed out");
  });

  it("keeps the last state and the time of the last response if no member responds", () => {
    const alarmed = healthy.map((each) => ({
      ...each,
      status: status({ errors: ["memberID:161 alarm:NOSPACE"] }),
    }));
    const model = modelOf(alarmed, [], []);
    assert.equal(model.health, "unreachable");
    assert.equal(model.members.length, 3);
    assert.equal(model.revision, 1_284_551);
    assert.equal(model.respondedAtMs, 10_000);
    assert.equal(model.failure, "connection refused");
    assert.deepEqual(model.alarms, ["NOSPACE n1"]);
    assert.ok(
      !eventTexts(model).some((text) => /no leader|cleared/.test(text)),
      "no event is inferred without a response",
    );
  });

  it("emits one event that summarizes the cluster when it first responds, even if earlier polls failed", () => {
    const model = modelOf([], [silent(1), silent(2), silent(3)], healthy);
    assert.deepEqual(eventTexts(model), ["cluster: watching 3 members; n1 is the leader in term 14"]);
  });

  it("discards the model if a different cluster responds at the same addresses", () => {
    const other = { ...sample(1, [member(7)]), clusterId: "f00" };
    const model = updateModel(modelOf(healthy), other);
    assert.deepEqual(
      model.members.map(({ name }) => name),
      ["n7"],
    );
    assert.equal(model.events.length, 1);
  });

  it("emits events for added, promoted and removed members", () => {
    const learner = member(4, { isLearner: true, status: status({ isLearner: true }) });
    const model = modelOf(
      healthy,
      [...healthy, { ...learner, name: "", clientUrls: [], status: undefined, failure: "not started" }],
      [...healthy, learner],
      [...healthy, member(4)],
      healthy,
    );
    assert.deepEqual(eventTexts(model).slice(1), [
      "a4: was added as a learner",
      "n4: has started",
      "n4: was promoted to voter",
      "n4: was removed",
    ]);
  });

  it("emits one event for the whole cluster, not one per member, when an alarm is raised or cleared", () => {
    const alarmed = healthy.map((each) => ({
      ...each,
      status: status({ errors: ["memberID:162 alarm:NOSPACE "] }),
    }));
    const model = modelOf(healthy, alarmed);
    assert.deepEqual(model.alarms, ["NOSPACE n2"]);
    assert.deepEqual(states(model), ["n1 healthy", "n2 alarm", "n3 healthy"]);
    assert.equal(model.health, "degraded");
    const after = modelOf(healthy, alarmed, healthy);
    assert.deepEqual(eventTexts(after).slice(1), [
      "cluster: alarm raised: NOSPACE n2",
      "cluster: alarm cleared: NOSPACE n2",
    ]);
  });

  it("emits an event when a member's version changes", () => {
    const upgraded = [member(1), member(2), member(3, { status: status({ version: "3.7.0" }) })];
    assert.deepEqual(eventTexts(modelOf(healthy, upgraded)).slice(1), ["n3: now runs version 3.7.0"]);
  });
});

describe("The dashboard's measure of member lag", () => {
  const behind = (entries: number, change: Partial<MemberSample> = {}) =>
    member(3, { status: status({ applied: 2_901_337 - entries }), ...change });
  const with3 = (third: MemberSample) => [member(1), member(2), third];

  it("is the number of log entries by which a member trails the most up-to-date member", () => {
    const model = modelOf(with3(behind(239)));
    assert.deepEqual(
      model.members.map(({ lag }) => lag),
      [0, 0, 239],
    );
    assert.equal(model.members[2]!.state, "healthy");
  });

  it("compares with the last known index of the most advanced member, even if that member is now unreachable", () => {
    const ahead = member(1, { status: status({ index: 3_000_000, applied: 3_000_000 }) });
    const model = modelOf([ahead, member(2), member(3)], [silent(1), member(2), member(3)]);
    assert.equal(model.members[1]!.lag, 3_000_000 - 2_901_337);
  });

  it("marks a member as slow after it lags in three polls, and as healthy after three polls without lag", () => {
    const lagging = with3(behind(5_000));
    assert.equal(modelOf(healthy, lagging, lagging).members[2]!.state, "healthy");
    const slow = [healthy, ...repeat(3, lagging)];
    assert.equal(modelOf(...slow).members[2]!.state, "slow");
    assert.equal(modelOf(...slow, healthy, healthy).members[2]!.state, "slow");
    const after = modelOf(...slow, ...repeat(3, healthy));
    assert.equal(after.members[2]!.state, "healthy");
    assert.deepEqual(eventTexts(after).slice(1), [
      "n3: is slow: response 1 ms, 5000 entries behind",
      "n3: recovered; was slow for 3 s",
    ]);
  });

  it("does not mark a member as slow if it is less than a second of writes behind", () => {
    const at = (second: number) => {
      const index = 1_000_000 + second * 20_000;
      const latest = status({ index, applied: index });
      return [
        member(1, { status: latest }),
        member(2, { status: latest }),
        member(3, { status: status({ index: index - 15_000, applied: index - 15_000 }) }),
      ];
    };
    const model = modelOf(...Array.from({ length: 6 }, (_, second) => at(second)));
    assert.equal(model.throughput.find(({ name }) => name === "log")?.current, 20_000);
    assert.deepEqual(states(model), ["n1 healthy", "n2 healthy", "n3 healthy"]);
  });

  it("shows a member as catching up, with its progress and remaining time, if it is far behind after an outage", () => {
    const away = with3(silent(3));
    const model = modelOf(
      healthy,
      away,
      with3(behind(300_000)),
      with3(behind(200_000)),
      with3(behind(100_000)),
    );
    const [, , third] = model.members;
    assert.equal(third!.state, "catchingUp");
    assert.equal(third!.progress?.leftMs, 1_000);
    assert.ok(Math.abs(third!.progress!.share - (1 - 100_000 / 2_901_337)) < 1e-9);
    const after = modelOf(healthy, away, with3(behind(300_000)), with3(behind(100_000)), healthy);
    assert.deepEqual(eventTexts(after).slice(1), [
      "n3: is unreachable: connection refused",
      "n3: is back after 1 s",
      "n3: is catching up",
      "n3: caught up in 2 s",
    ]);
  });
});

describe("The dashboard's model of rates, latency and storage", () => {
  const counting = (puts: number, ranges: number) =>
    [1, 2, 3].map((number) => member(number, { metrics: metrics({ puts, ranges }) }));
  const current = (model: ClusterModel, name: string) =>
    [...model.throughput, ...model.latency].find((series) => series.name === name)?.current;

  it("counts each write once although every member applies it, and sums reads over the members", () => {
    const model = modelOf(counting(1_000, 500), counting(1_204, 700));
    assert.equal(current(model, "put"), 204);
    assert.equal(current(model, "range"), 600);
  });

  it("shows no request rate for a poll unless both that poll and the previous one returned metrics", () => {
    const first = modelOf(counting(1, 1));
    assert.equal(current(first, "put"), undefined);
    const model = modelOf(counting(0, 0), counting(10, 0), healthy, counting(30, 0), counting(40, 0));
    assert.deepEqual(model.throughput.find(({ name }) => name === "put")?.trend, [
      undefined,
      10,
      undefined,
      undefined,
      10,
    ]);
  });

  it("assumes that a counter that decreased was reset to zero by a member restart", () => {
    assert.equal(current(modelOf(counting(1_000, 0), counting(40, 0)), "put"), 40);
  });

  it("keeps the previous request rate if a poll reuses the metrics of the previous poll", () => {
    const later = counting(1_100, 0);
    assert.equal(current(modelOf(counting(1_000, 0), later, later), "put"), 100);
  });

  it("reports the recent p99 fsync latency of the slowest member, and marks that member as slow", () => {
    const writing = (fsync: ReturnType<typeof histogram>) => [
      member(1, { metrics: metrics() }),
      member(2, { metrics: metrics() }),
      member(3, { metrics: metrics({ fsync }) }),
    ];
    const start = writing(histogram(100, 0, 0, 0));
    const later = writing(histogram(100, 0, 0, 50));
    const model = modelOf(
      start,
      later,
      later.map((each) => ({ ...each })),
      later,
    );
    assert.equal(current(model, "fsync"), 100);
    assert.equal(model.members[2]!.state, "slow");
    // The slow fsyncs leave the window after ten more samples.
    const calm = Array.from({ length: 14 }, () => writing(histogram(100, 0, 0, 50)));
    assert.equal(current(modelOf(start, later, ...calm), "fsync"), undefined);
  });

  it("reports the largest database and the smallest quota", () => {
    const model = modelOf([
      member(1, { status: status({ dbSizeBytes: 10, inUseBytes: 5, quotaBytes: 100 }) }),
      member(2, { status: status({ dbSizeBytes: 20, inUseBytes: 15, quotaBytes: 80 }), metrics: metrics() }),
    ]);
    assert.deepEqual(
      [model.space.dbSizeBytes, model.space.inUseBytes, model.space.quotaBytes, model.space.keys],
      [20, 15, 80, 182_004],
    );
  });

  it("takes the quota from the metrics if the status has none, as with older servers", () => {
    const model = modelOf([
      member(1, { status: status({ quotaBytes: 0 }), metrics: metrics({ quotaBytes: 77 }) }),
    ]);
    assert.equal(model.space.quotaBytes, 77);
  });
});

describe("The dashboard's model of the cluster after a series of polls", () => {
  const statuses = fc.record({
    version: fc.constantFrom("3.4.23", "3.6.0"),
    clusterVersion: fc.constantFrom("", "3.6.0"),
    leaderId: fc.constantFrom(undefined, "a1", "a2", "a9"),
    term: fc.nat(20),
    revision: fc.nat(),
    index: fc.nat(1_000_000),
    applied: fc.nat(1_000_000),
    isLearner: fc.boolean(),
    dbSizeBytes: fc.nat(),
    inUseBytes: fc.nat(),
    quotaBytes: fc.nat(),
    errors: fc.array(fc.constantFrom("etcdserver: no leader", "memberID:161 alarm:NOSPACE", "alarm:CORRUPT")),
  });
  const members = fc.uniqueArray(
    fc
      .tuple(
        fc.integer({ min: 1, max: 5 }),
        fc.option(statuses, { nil: undefined }),
        fc.boolean(),
        fc.nat(2_000),
      )
      .map(([number, reported, isLearner, responseMs]) =>
        reported === undefined
          ? { ...silent(number), isLearner }
          : member(number, {
              status: reported,
              isLearner,
              responseMs: responseMs,
              metrics: metrics({ puts: reported.revision }),
            }),
      ),
    { selector: ({ id }) => id },
  );

  it("is deterministic, and has consistent member counts and no negative lag or rate, for random poll results", async () => {
    await fc.assert(
      fc.property(fc.array(members, { minLength: 1, maxLength: 8 }), (steps) => {
        const model = modelOf(...steps);
        assert.deepEqual(modelOf(...steps), model);
        const shown = model.members;
        assert.equal(model.voters + model.learners, shown.length);
        assert.ok(model.votersReady <= model.voters);

        for (const { lag, progress, isCurrent } of shown) {
          assert.ok(lag === undefined || lag >= 0);
          assert.ok(isCurrent || lag === undefined);
          assert.ok(progress === undefined || (progress.share >= 0 && progress.share <= 1));
        }
        for (const { current: value } of model.throughput) assert.ok(value === undefined || value >= 0);
        assert.equal(
          model.health === "unreachable",
          shown.every(({ isCurrent }) => !isCurrent),
        );
        const walls = model.events.map(({ wallMs }) => wallMs);
        assert.deepEqual(
          walls,
          [...walls].sort((left, right) => right - left),
        );
      }),
      { numRuns: 300 },
    );
  });

  it("keeps at most 200 events and 180 data points per throughput graph", () => {
    let model: ClusterModel | undefined;
    for (let second = 0; second < 500; second++) {
      model = updateModel(
        model,
        sample(second, second % 2 === 0 ? healthy : [member(1), member(2), silent(3)]),
      );
    }
    assert.ok(model!.events.length <= 200);
    assert.ok(model!.throughput.every(({ trend }) => trend.length <= 180));
  });
});
