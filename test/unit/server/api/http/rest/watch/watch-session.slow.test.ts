import assert from "node:assert/strict";
import * as fc from "fast-check";
import { fromUtf8, prefixEnd } from "../../../../../../../src/lib/bytes.ts";
import { until } from "../../../../../../support/harness/polling.ts";
import type { TestNode } from "../../../../../../support/test-node.ts";
import { HttpFixture } from "../../http-fixture.ts";
import { EventClient, putAll } from "./event-client.ts";

/** The watched keys start with "p/". Some differ only after more bytes than an event id holds. */
const keys = [
  "o",
  "p/",
  "p/a",
  "p/a/é",
  "p/b",
  ...[..."123"].map((end) => `p/a${"x".repeat(60)}${end}`),
  "q",
];

type Write = { readonly put: readonly string[] } | { readonly deletePrefix: string };

const write: fc.Arbitrary<Write> = fc.oneof(
  { weight: 3, arbitrary: fc.record({ put: fc.shuffledSubarray(keys, { minLength: 1 }) }) },
  { weight: 1, arbitrary: fc.record({ deletePrefix: fc.constantFrom("p/a", "p/") }) },
);

/** A connection to one of two members. It is cut after `bytes` of the body, and then `write` is committed. */
const connection = fc.record({
  member: fc.nat(1),
  bytes: fc.noBias(fc.integer({ min: 1, max: 700 })),
  write,
});
const scenario = fc.record({
  isInitial: fc.boolean(),
  connections: fc.array(connection, { minLength: 8, maxLength: 8 }),
});
type Scenario = typeof scenario extends fc.Arbitrary<infer T> ? T : never;

/** Two members that apply the same writes. The second lags until it passes a read barrier. */
class Members {
  readonly fixtures: readonly HttpFixture[];
  /** All changes so far, in order. */
  readonly changes: { readonly revision: number; readonly type: string; readonly key: string }[] = [];
  readonly #unapplied: Write[] = [];
  #revision = 1;
  #tail: Promise<unknown> = Promise.resolve();

  constructor(fixtures: readonly HttpFixture[]) {
    this.fixtures = fixtures;
    const { node } = fixtures[1] as HttpFixture;
    node.reads.waitForReadIndex = () =>
      this.#inOrder(async () => {
        for (const each of this.#unapplied.splice(0)) await apply(node, each);
      });
  }

  commit(each: Write): Promise<void> {
    return this.#inOrder(async () => {
      const type = "put" in each ? "put" : "delete";
      const changed =
        "put" in each
          ? each.put
          : this.keysAt(this.#revision).filter((key) => key.startsWith(each.deletePrefix));
      if (changed.length > 0) this.#revision++;
      for (const key of changed) this.changes.push({ revision: this.#revision, type, key });
      this.#unapplied.push(each);
      await apply((this.fixtures[0] as HttpFixture).node, each);
    });
  }

  keysAt(revision: number): string[] {
    const lastChange = (key: string) =>
      this.changes.findLast((each) => each.key === key && each.revision <= revision);
    return keys.filter((key) => lastChange(key)?.type === "put").sort();
  }

  #inOrder(work: () => Promise<void>): Promise<void> {
    const result = this.#tail.then(work);
    this.#tail = result;
    return result;
  }
}

async function apply(node: TestNode, each: Write): Promise<void> {
  if ("put" in each) return await putAll(node, each.put);
  const key = fromUtf8(each.deletePrefix);
  await node.proposer.propose({
    kind: "deleteRange",
    request: { key, rangeEnd: prefixEnd(key), prevKv: false },
  });
}

/** Reconnects as an EventSource does, and compares all events that it received with the members' history. */
async function follow(members: Members, { isInitial, connections }: Scenario): Promise<void> {
  const path = `/v1/watch/p/?prefix&initial=${isInitial}`;
  const events: EventClient["events"] = [];
  let id = "";
  const open = (member: number, bytesMax?: number) =>
    EventClient.open(members.fixtures[member]?.port ?? 0, path, { "last-event-id": id }, bytesMax);
  for (const { member, bytes, write } of connections) {
    const client = await open(member, bytes);
    // Ensure that there are enough events to reach the cut.
    await members.commit({ put: keys });
    await members.fixtures[member]?.node.reads.waitForReadIndex();
    await client.closed();
    events.push(...client.events);
    id = client.lastEventId ?? id;
    await members.commit(write);
  }
  const client = await open(0);
  await members.commit({ put: ["p/b"] });
  const end = members.changes.at(-1)?.revision ?? 0;
  await until(() => Number(client.lastEventId?.split(".")[0]) >= end);
  client.close();
  events.push(...client.events);

  const start = events.find(({ event }) => event === "ready")?.data["revision"];
  const expected = [
    ...(isInitial ? members.keysAt(start).map((key) => ({ revision: "initial", type: "put", key })) : []),
    ...members.changes.filter(({ revision }) => revision > start && revision <= end),
  ];
  assert.deepEqual(
    events
      .filter(({ event, data }) => event !== "ready" && !(data["revision"] > end))
      .map(({ event, data }) => ({
        revision: data["initial"] ? "initial" : data["revision"],
        type: event,
        key: data["key"],
      })),
    expected.filter(({ key }) => key.startsWith("p/")),
  );
}

describe("A watch that is cut at random bytes and resumed through Last-Event-ID", () => {
  it("delivers each initial value and change exactly once and in order, also on a member that lags", async function () {
    this.timeout(120_000);
    // The clients of a run are concurrent, because each resume can wait 100 ms for a pass over the history.
    const property = fc.property(fc.array(scenario, { minLength: 12, maxLength: 12 }), async (scenarios) => {
      const members = new Members([await HttpFixture.start(), await HttpFixture.start()]);
      try {
        await members.commit({ put: keys });
        await Promise.all(scenarios.map((each) => follow(members, each)));
      } finally {
        for (const { server } of members.fixtures) await server.close(0);
      }
    });
    await fc.assert(property, {
      numRuns: process.env["METASTORE_FULL"] === "1" ? 40 : 2,
      endOnFailure: true,
    });
  });
});
