import assert from "node:assert/strict";
import {
  type Report,
  stepAfterRestore,
  stepOfSurvivor,
  stepWithoutData,
} from "../../../../../src/server/bootstrap/rejoin/decisions.ts";
import type { InitialMembers } from "../../../../../src/server/config/index.ts";
import type { RejoinStatus } from "../../../../../src/server/peer/index.ts";

const CLUSTER = 0xc1n;
const urlOf = (name: string): string => `https://${name}:2380`;

function flagsOf(own: string, names = "abc", state: InitialMembers["state"] = "new"): InitialMembers {
  const members = [...names].map((name) => ({ name, peerUrls: [urlOf(name)] }));
  return { members, self: members.find(({ name }) => name === own)!, state, token: "" };
}

function empty(name: string, fields: Partial<RejoinStatus> = {}): Report {
  const status = { peerUrls: [urlOf(name)], listedUrls: [..."abc"].map(urlOf), leaderUrls: [], attempt: "" };
  return { name, status: { ...status, clusterId: 0n, ...fields } };
}
const leaderless = (name: string): Report => empty(name, { clusterId: CLUSTER });
const led = (name: string): Report => empty(name, { clusterId: CLUSTER, leaderUrls: [urlOf("z")] });
const foreign = (name: string): Report => empty(name, { clusterId: 0xc2n, leaderUrls: [urlOf(name)] });
const down = (name: string): Report => ({ name, status: new Error("connection refused") });

/** Returns the reports of b and c in every combination of states, with a label for each. */
function everyPair(): [label: string, reports: Report[]][] {
  const states = Object.entries({ empty, leaderless, led, foreign, down });
  return states.flatMap(([left, b]) =>
    states.map(([right, c]): [string, Report[]] => [`${left} ${right}`, [b("b"), c("c")]]),
  );
}

function pairsThatLeadTo(kind: string, decide: (reports: Report[]) => { kind: string }): string[] {
  return everyPair().flatMap(([label, reports]) => (decide(reports).kind === kind ? [label] : []));
}

describe("The decision of a member without data", () => {
  it("creates a cluster only if every other member confirms that it is empty", () => {
    const pairs = pairsThatLeadTo("create", (reports) => stepWithoutData(flagsOf("a"), undefined, reports));
    assert.deepEqual(pairs, ["empty empty"]);
  });

  it("never creates a cluster with --initial-cluster-state=existing or --recover-from", () => {
    const existing = flagsOf("a", "abc", "existing");
    assert.deepEqual(
      pairsThatLeadTo("create", (reports) => stepWithoutData(existing, undefined, reports)),
      [],
    );
    assert.deepEqual(
      pairsThatLeadTo("create", (reports) => stepWithoutData(flagsOf("a"), "b", reports)),
      [],
    );
  });

  it("lets only the member with the lowest peer URL create the cluster, in any order of the list", () => {
    const kinds = [..."abc"].map((own) => {
      const reports = [..."abc"].filter((name) => name !== own).map((name) => empty(name));
      return stepWithoutData(flagsOf(own, "cab"), undefined, reports).kind;
    });
    assert.deepEqual(kinds, ["create", "wait", "wait"]);
  });

  it("does not create a cluster if an empty member has another list", () => {
    const step = stepWithoutData(flagsOf("b", "bc"), undefined, [empty("c")]);
    assert.match(step.kind === "wait" ? step.reason : step.kind, /c:2380 has another --initial-cluster/);
  });

  it("joins through a leader that is not listed, although another member is down", () => {
    assert.deepEqual(stepWithoutData(flagsOf("a"), undefined, [down("b"), led("c")]), {
      kind: "join",
      clusterId: CLUSTER,
      leaderUrls: [urlOf("z")],
    });
  });

  it("does not join if the listed members belong to two clusters", () => {
    for (const other of [led("c"), leaderless("c")])
      assert.equal(stepWithoutData(flagsOf("a"), undefined, [foreign("b"), other]).kind, "wait");
  });
});

describe("The decision of a restored member", () => {
  it("starts only if every other member confirms that it is empty", () => {
    assert.deepEqual(pairsThatLeadTo("start", stepAfterRestore), ["empty empty"]);
  });
});

describe("The decision of the member that --recover-from names", () => {
  const votersOf = (names: string, hasSelf = true) => ({
    hasSelf,
    others: [...names].map((name, i) => ({
      id: BigInt(i + 2),
      name,
      peerUrls: [urlOf(name)],
      clientUrls: [],
      isLearner: false,
    })),
  });

  it("recovers only if every other member confirms that it is empty", () => {
    const pairs = pairsThatLeadTo("recover", (reports) => stepOfSurvivor(CLUSTER, votersOf("bc"), reports));
    assert.deepEqual(pairs, ["empty empty"]);
  });

  it("starts as usual if it completes a quorum", () => {
    assert.equal(stepOfSurvivor(CLUSTER, votersOf("bc"), [leaderless("b"), down("c")]).kind, "start");
  });

  it("starts as usual if it is the only voter", () => {
    assert.equal(stepOfSurvivor(CLUSTER, votersOf(""), [empty("b"), empty("c")]).kind, "start");
  });

  it("starts as usual if a member that it does not know has a leader", () => {
    assert.equal(stepOfSurvivor(CLUSTER, votersOf("bc"), [down("b"), down("c"), led("d")]).kind, "start");
  });

  it("waits if a second of five members has data", () => {
    const reports = [leaderless("b"), empty("c"), empty("d"), empty("e")];
    assert.equal(stepOfSurvivor(CLUSTER, votersOf("bcde"), reports).kind, "wait");
  });

  it("recovers if it is a learner and the only voter is empty", () => {
    assert.equal(stepOfSurvivor(CLUSTER, votersOf("b", false), [empty("b")]).kind, "recover");
  });
});
