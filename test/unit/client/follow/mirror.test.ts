/** Checks listings, mirrors and `follow()` against a scripted server: slow links, retries and cancellation. */

import assert from "node:assert/strict";
import { RevisionReader } from "../../../../src/client/follow/revision-reader.ts";
import {
  allKeys,
  json,
  type MetaStoreClient,
  MetaStoreError,
  type Mirror,
} from "../../../../src/client/index.ts";
import { decodeRangeRequest, encodeRangeResponse, type RangeRequest } from "../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { errorTable, grpcCode } from "../../../../src/lib/errors.ts";
import { until } from "../../../support/harness/polling.ts";
import { TestClock } from "../../../support/harness/test-clock.ts";
import { openClients, Rejection, startFakeServer } from "../fake-server.ts";
import { respond, scripted, type WatchCall } from "../fake-watch.ts";

const timeoutMs = 60_000;

/** A clock that counts the pending timers that would keep the process alive. */
class CountingClock extends TestClock {
  readonly pending = new Set<{ readonly dueMs: number }>();

  override after(delayMs: number, fn: () => void, options?: { readonly isUnref: boolean }) {
    const token = { dueMs: this.nowMs() + delayMs };
    if (!options?.isUnref) this.pending.add(token);
    const timer = super.after(delayMs, () => {
      this.pending.delete(token);
      fn();
    });
    return {
      cancel: () => {
        this.pending.delete(token);
        timer.cancel();
      },
    };
  }
}

describe("Listings, mirrors and follow() against a scripted server", () => {
  const open = openClients();

  /** Starts a server with `count` keys of 20 kB at revision 1. `onRange` gets the page, and may delay or reject it. */
  async function start(
    count: number,
    onRange: (request: RangeRequest, size: number, leftMs: number) => unknown,
  ) {
    const value = fromUtf8("x".repeat(20_000));
    const all = Array.from({ length: count }, (_, index) => fromUtf8(`${1000 + index}`));
    const state = {
      streams: 0,
      onCreate: (): unknown => undefined,
      afterCreate: (_: WatchCall): unknown => undefined,
    };
    const watch = scripted(async (request, call) => {
      if (request.case !== "create") return;
      await state.onCreate();
      respond(call, 1, { created: true });
      state.afterCreate(call);
    });
    const { endpoint } = await startFakeServer({
      unary: {
        "KV/Range": async (bytes, call) => {
          const request = decodeRangeRequest(bytes);
          const rest = request.countOnly ? [] : all.filter((key) => key >= request.key);
          const kvs = rest
            .slice(0, request.limit || undefined)
            .map((key) => ({ key, value, createRevision: 1, modRevision: 1, version: 1, lease: 0n }));
          await onRange(request, kvs.length, Number(call.getDeadline()) - Date.now());
          const header = { clusterId: 1n, memberId: 1n, revision: 1, raftTerm: 1 };
          return encodeRangeResponse({ header, kvs, more: rest.length > kvs.length, count: rest.length });
        },
      },
      duplex: {
        "Watch/Watch": (call) => {
          state.streams += 1;
          call.once("cancelled", () => state.streams--);
          watch(call);
        },
      },
    });
    const clock = new CountingClock();
    return { state, clock, client: open({ endpoints: endpoint, timeoutMs }, clock) };
  }

  /** Starts a server behind a link that takes `keyMs` for each key. */
  async function startSlow(count: number, keyMs: number) {
    const sizes: number[] = [];
    const scene = await start(count, (request, size, leftMs) => {
      if (request.countOnly) return;
      sizes.push(size);
      // After a timeout, the clock must be past the deadline, or the transport would repeat the request.
      scene.clock.moveBy(size * keyMs);
      if (size * keyMs > leftMs) throw new Rejection(grpcCode.deadlineExceeded, "Deadline exceeded");
    });
    return { ...scene, sizes };
  }

  it("list() requests a page again with fewer keys after a timeout, and then fits the pages to the link", async () => {
    const { client, sizes } = await startSlow(40, 3_000);
    let count = 0;
    for await (const _ of client.list(allKeys)) count += 1;
    assert.deepEqual([count, sizes], [40, [32, 4, 5, 5, 5, 5, 5, 5, 5, 1]]);
  });

  it("follow() lists its range again if a revision is too large for its watch", async () => {
    const { client, clock, state } = await start(0, () => undefined);
    state.afterCreate = (call) => {
      state.afterCreate = () => undefined;
      respond(call, 1, { canceled: true, compactRevision: 3, cancelReason: "too many events" });
    };
    const changes = client.follow(allKeys)[Symbol.asyncIterator]();
    const nextType = async () => (await clock.advanceUntil(changes.next())).value?.type;
    assert.deepEqual([await nextType(), await nextType()], ["synced", "synced"]);
  });

  it("a mirror stops if its permission is revoked, although the server keeps its watch open", async () => {
    const { grpc, text } = errorTable.permissionDenied;
    const { client, clock } = await start(1, ({ countOnly }) => {
      if (countOnly && isRevoked) throw new Rejection(grpc, text);
    });
    let isRevoked = false;
    const codes: unknown[] = [];
    const mirror = await client.mirror(allKeys, undefined, { onRetry: () => codes.push("retry") });
    mirror.on("error", (error) => codes.push((error as MetaStoreError).code));
    isRevoked = true;
    await until(() => {
      clock.advance(1_000);
      return codes.length > 0;
    }, "the denial is reported");
    assert.deepEqual([codes, mirror.signal.aborted], [["PERMISSION_DENIED"], true]);
  });

  it("list() fails if one key takes longer than the timeout, whereas a mirror waits longer and reports why", async () => {
    const { client } = await startSlow(1, 70_000);
    await assert.rejects(client.list(allKeys)[Symbol.asyncIterator]().next(), { code: "DEADLINE_EXCEEDED" });
    const codes = new Set<string>();
    const mirror = await client.mirror(allKeys, undefined, { onRetry: ({ code }) => codes.add(code) });
    assert.deepEqual([mirror.size, [...codes]], [1, ["DEADLINE_EXCEEDED"]]);
  });

  it("follow() and a mirror report why they retry, and the mirror gives the last failure as the cause of its timeout", async () => {
    const clock = new TestClock();
    const client = open({ endpoints: "127.0.0.1:1" }, clock);
    const [followed, mirrored]: [MetaStoreError[], MetaStoreError[]] = [[], []];
    void client.follow("a", { onRetry: (error) => followed.push(error) }).next();
    const loading = client.mirror("m/", json(), { timeoutMs: 1, onRetry: (error) => mirrored.push(error) });
    await until(() => followed.length > 0 && mirrored.length > 0);
    assert.deepEqual([followed[0]?.operation, followed[0]?.reason], ["follow", "connectionRefused"]);
    clock.advance(1);
    await assert.rejects(loading, {
      code: "DEADLINE_EXCEEDED",
      message: /ECONNREFUSED/,
      cause: mirrored.at(-1),
    });
  });

  it("idle mirrors that were opened at different times confirm that they are current with at most two reads", async () => {
    let reads = 0;
    const { client, clock } = await start(0, ({ countOnly }) => countOnly && reads++);
    const mirrors: Mirror<string>[] = [];
    for (let index = 0; index < 8; index++) {
      mirrors.push(await client.mirror(`${index}/`));
      // A mirror sets the timer for its next check when its first check has finished.
      await until(() => [...clock.pending].filter(({ dueMs }) => dueMs === 1_000).length === index + 1);
      clock.advance(10);
    }
    reads = 0;
    clock.advance(1_000 - clock.nowMs());
    await until(() => mirrors.every(({ staleMs }) => staleMs === 0));
    assert.equal(reads, 2);
  });

  it("waitFor() fails after its timeout, when its signal is aborted and when the mirror is closed, and leaves no timer", async () => {
    const { client, clock } = await start(0, () => undefined);
    const mirror = await client.mirror(allKeys);
    const late = mirror.waitFor(2, { timeoutMs: 1 });
    clock.advance(1);
    await assert.rejects(late, {
      code: "DEADLINE_EXCEEDED",
      message: /at revision 1 and has not reached revision 2/,
    });
    await assert.rejects(mirror.waitFor(2, { signal: AbortSignal.abort("why") }), {
      code: "CANCELLED",
      cause: "why",
    });
    const waiting = mirror.waitFor(2);
    mirror.close();
    await assert.rejects(waiting, { code: "CANCELLED", message: /it has stopped/ });
    await mirror.waitFor(1);
    await until(() => clock.pending.size === 0);
  });

  type Step = () => Promise<never> | undefined;
  const operations: Record<
    string,
    (client: MetaStoreClient, signal: AbortSignal, step: Step) => Promise<unknown>
  > = {
    "a mirror": async (client, signal, step) => {
      const codec = { encode: String, decode: () => step() };
      await (await client.mirror(allKeys, codec, { signal })).waitFor(2);
    },
    "follow()": async (client, signal, step) => {
      for await (const _ of client.follow(allKeys, { signal })) void step();
    },
    "atomic()": (client, signal, step) =>
      client.atomic(
        async (tx) => {
          await tx.get("1000");
          await tx.list(allKeys);
          await step();
        },
        { signal },
      ),
    "update()": async (client, signal, step) => {
      const codec = { encode: String, decode: () => step() };
      await client.view("", codec).update("1000", step, { signal });
    },
  };
  const stepCounts: Record<string, number> = { "a mirror": 4, "follow()": 4, "atomic()": 3, "update()": 3 };
  for (const [name, operation] of Object.entries(operations)) {
    for (const way of ["aborted", "destroyed"]) {
      it(`${name} settles and leaves no watch or timer if it is ${way} at any step`, async () => {
        for (let last = 1; last <= stepCounts[name]!; last++) {
          const controller = new AbortController();
          let steps = 0;
          const step: Step = () => {
            if (++steps !== last) return undefined;
            setImmediate(() => (way === "aborted" ? controller.abort() : client.destroy()));
            return new Promise<never>(() => undefined);
          };
          const { client, clock, state } = await start(1, step);
          state.onCreate = step;
          await operation(client, controller.signal, step).catch((error) =>
            assert.equal(error.code, "CANCELLED"),
          );
          assert.ok(steps >= last);
          await until(() => state.streams === 0 && clock.pending.size === 0);
        }
      });
    }
  }
});

describe("The revision reads that mirrors share", () => {
  const { signal } = new AbortController();
  let reads: { readonly result: PromiseWithResolvers<number>; readonly signal: AbortSignal }[];
  const read = (signal: AbortSignal): Promise<number> => {
    reads.push({ result: Promise.withResolvers<number>(), signal });
    return reads.at(-1)!.result.promise;
  };
  beforeEach(() => {
    reads = [];
  });

  it("never serves a caller with a read that was sent before its call", async () => {
    const reader = new RevisionReader();
    const results = [1, 2, 3].map(() => reader.revision(read, signal));
    reads[0]!.result.resolve(5);
    await results[0];
    reads[1]!.result.resolve(6);
    assert.deepEqual(await Promise.all(results), [5, 6, 6]);
  });

  it("serves the other callers if the user may not read the key of one", async () => {
    const reader = new RevisionReader();
    const { grpc, text } = errorTable.permissionDenied;
    const denied = () => Promise.reject(new MetaStoreError({ grpc, message: text, endpoint: "" }));
    const results = [async () => 1, denied, async () => 2].map((each) => reader.revision(each, signal));
    assert.deepEqual(await Promise.all(results.map((each) => each.catch(({ code }) => code))), [
      1,
      "PERMISSION_DENIED",
      2,
    ]);
  });

  it("cancels a read only when all of its callers have left", async () => {
    const reader = new RevisionReader();
    const first = reader.revision(async () => 1, signal);
    const callers = [new AbortController(), new AbortController()];
    const results = Promise.allSettled(callers.map((caller) => reader.revision(read, caller.signal)));
    await first;
    const states = callers.map((caller) => {
      caller.abort();
      return reads[0]!.signal.aborted;
    });
    await results;
    assert.deepEqual(states, [false, true]);
  });
});
