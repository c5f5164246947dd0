/**
 * Runs the gRPC interoperability cases with `@grpc/grpc-js`. ../README.md describes what each case checks.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";
import * as grpc from "@grpc/grpc-js";
import {
  BIG_VALUES,
  Clients,
  checkBig,
  filled,
  type KeyValue,
  MEBIBYTE,
  prefixEnd,
  type RangeResponse,
  Target,
  type TxnResponse,
  type WatchResponse,
} from "./target.ts";

/** Asserts that the call fails with this status code and a message that contains `text`. */
async function expectStatus(code: grpc.status, text: string, call: Promise<unknown>): Promise<void> {
  const wanted = `expected ${grpc.status[code]} ${text}`;
  const error = await call.then(
    () => assert.fail(`${wanted}, got OK`),
    (reason: grpc.ServiceError) => reason,
  );
  if (error.code !== code || !error.details?.includes(text)) assert.fail(`${wanted}, got ${error.message}`);
}

/** Reads `count` events, and asserts that their keys are distinct and their revisions increase. */
async function readEvents(
  responses: AsyncIterator<WatchResponse, undefined>,
  count: number,
  verify: (i: number, kv: KeyValue) => void,
): Promise<void> {
  const seen = new Set<string>();
  let last = 0;
  while (seen.size < count) {
    const response = (await responses.next()).value;
    if (response === undefined) assert.fail(`the stream ended after ${seen.size} events`);
    for (const { kv } of response.events) {
      const key = kv.key.toString();
      if (seen.has(key) || kv.mod_revision <= last) assert.fail(`event ${seen.size}: ${key} after ${last}`);
      verify(seen.size, kv);
      seen.add(key);
      last = kv.mod_revision;
    }
  }
}

async function drain(stream: AsyncIterable<unknown> | AsyncIterator<unknown>): Promise<void> {
  const iterator = Symbol.asyncIterator in stream ? stream[Symbol.asyncIterator]() : stream;
  while ((await iterator.next()).done !== true) {}
}

const range = <T>(count: number, make: (i: number) => T): T[] =>
  Array.from({ length: count }, (_, i) => make(i));

const cases: Record<string, (target: Target) => Promise<void>> = {
  async unary(target) {
    const first = await target.put("unary/a", "1", { prev_kv: true });
    target.ports = target.connectedPorts();
    const second = await target.put("unary/a", "2", { prev_kv: true });
    assert.equal(first.prev_kv, null);
    assert.equal(second.prev_kv?.value.toString(), "1");
    assert.equal(second.header.revision, first.header.revision + 1);
    await target.put("unary/b", "b");
    await target.put("unary/c", "c");
    const prefix = target.key("unary/");
    const request = { key: prefix, range_end: prefixEnd(prefix), limit: 2 };
    const found = await target.shared.call<RangeResponse>("KV.Range", request);
    assert.deepEqual([found.count, found.more, found.kvs.length], [3, true, 2]);
    assert.deepEqual([found.kvs[0]?.value.toString(), found.kvs[0]?.version], ["2", 2]);
    const key = target.key("unary/a");
    const txn = {
      compare: [{ target: "VERSION", key, version: 2 }],
      success: [{ request_put: { key, value: Buffer.from("3") } }, { request_range: { key } }],
      failure: [{ request_delete_range: { key } }],
    };
    const then = await target.shared.call<TxnResponse>("KV.Txn", txn);
    assert.deepEqual([then.succeeded, then.responses.length], [true, 2]);
    assert.equal(then.responses[1]?.response_range?.kvs[0]?.value.toString(), "3");
    const otherwise = await target.shared.call<TxnResponse>("KV.Txn", txn);
    assert.deepEqual([otherwise.succeeded, otherwise.responses.length], [false, 1]);
    assert.equal(otherwise.responses[0]?.response_delete_range?.deleted, 1);
  },

  async errors(target) {
    await expectStatus(
      grpc.status.NOT_FOUND,
      "etcdserver: requested lease not found",
      target.put("errors", "", { lease: 987654321 }),
    );
    await expectStatus(
      grpc.status.INVALID_ARGUMENT,
      "etcdserver: key is not provided",
      target.shared.call("KV.Range", {}),
    );
    await expectStatus(
      grpc.status.OUT_OF_RANGE,
      "etcdserver: mvcc: required revision is a future revision",
      target.shared.call("KV.Range", { key: target.key("errors"), revision: 2 ** 40 }),
    );
    await expectStatus(
      grpc.status.UNIMPLEMENTED,
      "unknown method Nope for service etcdserverpb.KV",
      target.shared.call("KV.Nope", {}),
    );
  },

  async metadata(target) {
    await target.put("metadata", "there");
    const read = async (pairs: readonly (readonly [string, string | Buffer])[]): Promise<void> => {
      const metadata = new grpc.Metadata();
      for (const [name, value] of pairs) metadata.add(name, value);
      assert.equal((await target.get("metadata", { metadata })).kvs[0]?.value.toString(), "there");
    };
    for (let i = 0; i < 200; i++) {
      await read([
        [`x-name-${i}`, `value ${i * i}`],
        ["x-changing", String(i)],
        ["x-changing", "again"],
        ["x-bytes-bin", filled(i, i)],
      ]);
    }
    // This header is too large for one frame, so it needs HEADERS and CONTINUATION.
    await read([["x-long", "long".repeat(5_000)]]);
    await read([]);
  },

  async "value-1mib"(target) {
    const value = filled(MEBIBYTE, 1);
    await target.put("value", value);
    assert.ok(
      (await target.get("value")).kvs[0]?.value.equals(value),
      "the value differs from what was written",
    );
  },

  async "request-too-large"(target) {
    const above = target.put("too-large", Buffer.alloc(1_600_000));
    await expectStatus(grpc.status.INVALID_ARGUMENT, "etcdserver: request is too large", above);
    const farAbove = target.put("too-large", Buffer.alloc(8 * MEBIBYTE));
    await expectStatus(grpc.status.RESOURCE_EXHAUSTED, "larger than max", farAbove);
    await target.put("too-large", "small");
  },

  async "response-24mib"(target) {
    for (let i = 0; i < BIG_VALUES; i++) {
      await target.put(`big/${String(i).padStart(2, "0")}`, filled(MEBIBYTE, i));
    }
    await target.readBig(BIG_VALUES);
  },

  async "response-over-client-limit"(target) {
    const limited = new Clients(target, { "grpc.max_receive_message_length": 4 * MEBIBYTE });
    try {
      for (let round = 0; round < 3; round++) {
        await expectStatus(grpc.status.RESOURCE_EXHAUSTED, "", target.readBig(BIG_VALUES, limited));
        await target.readBig(2, limited);
      }
    } finally {
      limited.close();
    }
  },

  async snapshot(target) {
    const parts: Buffer[] = [];
    let remaining = 1;
    const stream = target.shared.serverStream<{ blob: Buffer; remaining_bytes: number }>(
      "Maintenance.Snapshot",
      {},
    );
    for await (const part of stream) {
      parts.push(part.blob);
      remaining = part.remaining_bytes;
    }
    const whole = Buffer.concat(parts);
    assert.ok(whole.length > BIG_VALUES * MEBIBYTE, `${whole.length} bytes`);
    assert.equal(remaining, 0);
    const digest = createHash("sha256").update(whole.subarray(0, -32)).digest();
    assert.ok(
      digest.equals(whole.subarray(-32)),
      "the snapshot's trailing SHA-256 digest does not match its content",
    );
  },

  async "range-stream"(target) {
    const kvs: KeyValue[] = [];
    let chunks = 0;
    const stream = target.shared.serverStream<{ range_response: RangeResponse }>(
      "KV.RangeStream",
      target.bigRequest(0),
    );
    for await (const part of stream) {
      kvs.push(...part.range_response.kvs);
      chunks += 1;
    }
    assert.ok(chunks > 1, `${chunks} chunks`);
    checkBig(kvs, BIG_VALUES);
  },

  async watch(target) {
    const { stream, responses, id } = await target.shared.startWatch(target.key("watch/"));
    const puts = range(20, async (worker) => {
      for (let i = 0; i < 100; i++)
        await target.put(`watch/${worker}-${i}`, target.key(`watch/${worker}-${i}`));
    });
    const events = readEvents(responses, 2_000, (_, kv) =>
      assert.ok(kv.key.equals(kv.value), String(kv.key)),
    );
    await Promise.all([events, ...puts]);
    stream.write({ cancel_request: { watch_id: id } });
    const canceled = (await responses.next()).value;
    assert.deepEqual([canceled?.canceled, canceled?.watch_id], [true, id]);
    stream.cancel();
    await expectStatus(grpc.status.CANCELLED, "", drain(responses));
  },

  async "watch-100-streams"(target) {
    const prefix = target.key("together/");
    const watches = await Promise.all(range(100, () => target.shared.startWatch(prefix)));
    await target.put("together/x", "seen");
    await Promise.all(
      watches.map(async ({ stream, responses }) => {
        await readEvents(responses, 1, (_, kv) => assert.equal(kv.value.toString(), "seen"));
        stream.cancel();
        await expectStatus(grpc.status.CANCELLED, "", drain(responses));
      }),
    );
  },

  async "lease-keep-alive"(target) {
    // An id chosen by the server might not fit in a JavaScript number.
    const ID = 1 + Math.floor(Math.random() * 1_000_000);
    await target.shared.call("Lease.LeaseGrant", { TTL: 60, ID });
    const stream = target.shared.bidiStream<{ ID: number; TTL: number }>("Lease.LeaseKeepAlive");
    const responses = stream[Symbol.asyncIterator]();
    const renew = async (id: number, ttl: number): Promise<void> => {
      stream.write({ ID: id });
      const { value } = await responses.next();
      assert.deepEqual([value.ID, value.TTL], [id, ttl]);
    };
    for (let i = 0; i < 10; i++) await renew(ID, 60);
    await renew(987654321, 0);
    const status = new Promise<grpc.StatusObject>((resolve) => stream.once("status", resolve));
    stream.end();
    assert.equal((await responses.next()).done, true);
    assert.equal((await status).code, grpc.status.OK);
  },

  async "small-window"(target) {
    const narrow = target.narrow();
    try {
      let running = 16;
      const reads = range(16, () => target.readBig(8, narrow).finally(() => running--));
      let completed = 0;
      const puts = async (): Promise<void> => {
        for (; running > 0; completed++) await target.put("concurrent", "", {}, narrow);
      };
      await Promise.all([...reads, puts()]);
      assert.ok(completed >= 2, `only ${completed} small calls completed during the large calls`);
    } finally {
      narrow.close();
    }
  },

  async "slow-watch"(target) {
    const narrow = target.narrow();
    const name = (i: number): string => `slow/${String(i).padStart(3, "0")}`;
    try {
      const { stream, responses } = await narrow.startWatch(target.key("slow/"));
      for (let i = 0; i < 256; i++) await target.put(name(i), filled(65_536, i));
      // The connection must still serve other calls while its watch is not being read.
      await target.put("concurrent", "", {}, narrow);
      await readEvents(responses, 256, (i, kv) => {
        const isRight = kv.key.equals(target.key(name(i))) && kv.value.equals(filled(65_536, i));
        assert.ok(isRight, `event ${i} has the wrong key (${kv.key}) or value`);
      });
      stream.cancel();
      await expectStatus(grpc.status.CANCELLED, "", drain(responses));
    } finally {
      narrow.close();
    }
  },

  async "cancel-unary"(target) {
    let canceled = 0;
    for (let round = 0; round < 40; round++) {
      const { call, response } = target.shared.start("KV.Range", target.bigRequest(BIG_VALUES));
      const timer = setTimeout(() => call.cancel(), round / 2);
      try {
        await response;
      } catch (error) {
        await expectStatus(grpc.status.CANCELLED, "", Promise.reject(error));
        canceled += 1;
      }
      clearTimeout(timer);
    }
    assert.ok(canceled >= 20, `only ${canceled} of 40 calls were canceled before they completed`);
    await target.stillServes();
  },

  async "cancel-streams"(target) {
    for (let round = 0; round < 40; round++) {
      const parts = target.shared.serverStream("Maintenance.Snapshot", {});
      const blobs = parts[Symbol.asyncIterator]();
      await blobs.next();
      const { stream, responses } = await target.shared.startWatch(target.key("canceled/"));
      parts.cancel();
      stream.cancel();
      await expectStatus(grpc.status.CANCELLED, "", drain(blobs));
      await expectStatus(grpc.status.CANCELLED, "", drain(responses));
    }
    await target.stillServes();
  },

  async deadline(target) {
    const started = performance.now();
    const { responses } = await target.shared.startWatch(target.key("deadline/"), 2_000);
    await expectStatus(grpc.status.DEADLINE_EXCEEDED, "", drain(responses));
    const took = performance.now() - started;
    assert.ok(took > 1_900 && took < 10_000, `a watch with a deadline of 2 s ended after ${took} ms`);
    for (let round = 0; round < 20; round++) {
      const deadlineMs = 1 + Math.floor(round / 2);
      const call = target.shared.call("KV.Range", target.bigRequest(BIG_VALUES), { deadlineMs });
      await expectStatus(grpc.status.DEADLINE_EXCEEDED, "", call);
    }
    await target.stillServes();
  },

  async "calls-1000"(target) {
    await Promise.all(range(1_000, (i) => target.put(`load/${i}`, filled(100, i))));
    await Promise.all(
      range(1_000, async (i) => {
        const { kvs } = await target.get(`load/${i}`);
        assert.ok(kvs[0]?.value.equals(filled(100, i)), `key ${i}`);
      }),
    );
  },

  async "same-connection"(target) {
    let now: number[] = [];
    // Connections opened by other cases may take a moment to close.
    for (let i = 0; i < 50; i++) {
      now = target.connectedPorts();
      if (target.ports.length === 1 && String(now) === String(target.ports)) return;
      await sleep(100);
    }
    assert.fail(
      `the connection changed: local ports were ${target.ports} after the first call and are ${now} now`,
    );
  },
};

async function main(): Promise<number> {
  const ca = readFileSync(process.env["METASTORE_AUTHORITY"] ?? "");
  const targets = [
    ["plain", process.env["METASTORE_PLAIN"], grpc.credentials.createInsecure()],
    ["tls", process.env["METASTORE_TLS"], grpc.credentials.createSsl(ca)],
  ] as const;
  let passed = 0;
  let failed = 0;
  for (const [name, endpoint, credentials] of targets) {
    if (!endpoint) continue;
    const target = new Target(name, endpoint, credentials);
    for (const [title, run] of Object.entries(cases)) {
      try {
        await run(target);
        passed += 1;
        console.log(`ok ${name}: ${title}`);
      } catch (error) {
        failed += 1;
        console.log(`not ok ${name}: ${title}: ${String(error).replaceAll("\n", " ")}`);
      }
    }
    target.shared.close();
  }
  const { version } = createRequire(import.meta.url)("@grpc/grpc-js/package.json") as { version: string };
  console.log(`grpc-stack: @grpc/grpc-js ${version}`);
  console.log(`${passed} passed, ${failed} failed`);
  return failed === 0 && passed > 0 ? 0 : 1;
}

// Exit explicitly, because pending calls of a failed case would keep the process alive.
process.exit(await main());
