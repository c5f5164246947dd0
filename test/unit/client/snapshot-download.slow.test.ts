import assert from "node:assert/strict";
import { type MetaStoreClient, MetaStoreError } from "../../../src/client/index.ts";
import {
  encodeAuthenticateResponse,
  encodeHeaderOnlyResponse,
  encodeSnapshotResponse,
} from "../../../src/codec/index.ts";
import { localLoginHeader } from "../../../src/lib/api/local-login.ts";
import { corruptSourceText, errorTable, grpcCode } from "../../../src/lib/errors.ts";
import { startFakeNetwork, stopFakeNetworks } from "../../support/harness/fake-network.ts";
import { isBlocked, settleIo, until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { TestClock } from "../../support/harness/test-clock.ts";
import { openClients, type ReadScript, Rejection, startFakeServer, type UnaryScript } from "./fake-server.ts";

function message(text: string, remainingBytes: number): Buffer {
  return encodeSnapshotResponse({
    header: undefined,
    remainingBytes,
    blob: Buffer.from(text),
    version: "3.6.0",
  });
}

/** Returns a handler that sends the chunks and ends with OK. */
function sending(...pieces: string[]): ReadScript {
  return (call) => {
    for (const [i, piece] of pieces.entries()) call.write(message(piece, pieces.length - 1 - i));
    call.end();
  };
}

const rejecting =
  (code: number, details: string): ReadScript =>
  (call) =>
    void call.emit("error", { code, details });

describe("The client's snapshot download", () => {
  const openAt = openClients();
  const open = (endpoints: string, timeoutMs = 5_000): MetaStoreClient =>
    openAt({ endpoints, timeoutMs, connectTimeoutMs: 1_000 });
  afterEach(stopFakeNetworks);
  const start = async (script: ReadScript): Promise<string> =>
    (
      await startFakeServer({
        unary: { "KV/Range": () => Buffer.alloc(0) },
        read: { "Maintenance/Snapshot": script },
      })
    ).endpoint;

  async function read(download: AsyncIterable<Buffer>): Promise<string> {
    const pieces: Buffer[] = [];
    for await (const bytes of download) pieces.push(bytes);
    return Buffer.concat(pieces).toString();
  }

  async function failure(work: Promise<unknown>): Promise<MetaStoreError> {
    const error = await work.then(
      () => undefined,
      (thrown: unknown) => thrown,
    );
    assert.ok(error instanceof MetaStoreError, String(error));
    return error;
  }

  it("yields the snapshot's bytes and reports the endpoint, the progress and the version that the server sent", async () => {
    const endpoint = await start(sending("one", "two", "", "three"));
    const download = open(endpoint).maintenance.snapshot();
    assert.deepEqual(
      [download.endpoint, download.version, download.remainingBytes],
      [endpoint, "", undefined],
    );
    assert.equal(await read(download), "onetwothree");
    assert.deepEqual([download.receivedBytes, download.remainingBytes, download.version], [11, 0, "3.6.0"]);
  });

  it("tries the next endpoint if one is unreachable, unless the caller asked for that specific endpoint", async () => {
    const endpoint = await start(sending("here"));
    const dead = `127.0.0.1:${await freePort()}`;
    const client = open(`${dead},${endpoint}`);
    const download = client.maintenance.snapshot();
    assert.equal(await read(download), "here");
    assert.equal(download.endpoint, endpoint);
    const error = await failure(read(client.maintenance.snapshot({ endpointIndex: 0 })));
    assert.deepEqual([error.code, error.endpoint], ["UNAVAILABLE", dead]);
  });

  it("uses a local login if the member loses its leader during the login and the other endpoint is unreachable", async () => {
    const login: UnaryScript = (_request, { metadata }) => {
      if (metadata.get(localLoginHeader).length === 0)
        throw new Rejection(grpcCode.unavailable, errorTable.leaderChanged.text);
      return encodeAuthenticateResponse({ header: undefined, token: "local" });
    };
    const { endpoint } = await startFakeServer({
      unary: { "Auth/Authenticate": login },
      read: { "Maintenance/Snapshot": sending("here") },
    });
    const endpoints = [endpoint, `127.0.0.1:${await freePort()}`];
    const client = openAt({ endpoints, user: { name: "root", password: "secret" }, timeoutMs: 15_000 });
    assert.equal(await read(client.maintenance.snapshot()), "here");
  });

  it("takes the backup from a member without a quorum only if no other endpoint has one", async () => {
    const startMember = async (text: string, range: UnaryScript): Promise<string> => {
      const read = { "Maintenance/Snapshot": sending(text) };
      return (await startFakeServer({ unary: { "KV/Range": range }, read })).endpoint;
    };
    const isolated = await startMember("stale", () => {
      throw new Rejection(grpcCode.unavailable, errorTable.noLeader.text);
    });
    const healthy = await startMember("current", () => Buffer.alloc(0));
    const dead = `127.0.0.1:${await freePort()}`;
    for (const [endpoints, expected] of [
      [`${isolated},${healthy}`, ["current", true]],
      [`${healthy},${isolated}`, ["current", true]],
      [`${isolated},${dead}`, ["stale", false]],
      [`${dead},${isolated}`, ["stale", false]],
    ] as const) {
      const download = open(endpoints).maintenance.snapshot();
      assert.deepEqual([await read(download), download.isCurrent], expected, endpoints);
    }
  });

  it("tries a single address again before it accepts a stale backup, because it may be a load balancer", async () => {
    let reads = 0;
    const range: UnaryScript = () => {
      if (++reads < 3) throw new Rejection(grpcCode.unavailable, errorTable.noLeader.text);
      return Buffer.alloc(0);
    };
    const scripts = { unary: { "KV/Range": range }, read: { "Maintenance/Snapshot": sending("here") } };
    const download = open((await startFakeServer(scripts)).endpoint).maintenance.snapshot();
    assert.deepEqual([await read(download), download.isCurrent], ["here", true]);
  });

  it("marks a backup as possibly stale if the read reaches a member with a leader, but the download does not", async () => {
    const endpoint = await start((call) => {
      const isLeaderRequired = call.metadata.get("hasleader").length > 0;
      (isLeaderRequired ? rejecting(grpcCode.unavailable, errorTable.noLeader.text) : sending("stale"))(call);
    });
    const download = open(endpoint).maintenance.snapshot();
    assert.deepEqual([await read(download), download.isCurrent], ["stale", false]);
  });

  it("discards a backup whose revision is lower than that of the preceding read", async () => {
    const headerAt = (revision: number) => ({ clusterId: 1n, memberId: 1n, revision, raftTerm: 1 });
    let revision = 5;
    const snapshot: ReadScript = (call) => {
      const blob = Buffer.from(`at ${++revision}`);
      call.write(
        encodeSnapshotResponse({ header: headerAt(revision), remainingBytes: 0, blob, version: "" }),
      );
      call.end();
    };
    const { endpoint } = await startFakeServer({
      unary: { "KV/Range": () => encodeHeaderOnlyResponse({ header: headerAt(7) }) },
      read: { "Maintenance/Snapshot": snapshot },
    });
    const download = open(endpoint).maintenance.snapshot();
    assert.deepEqual([await read(download), download.isCurrent], ["at 7", true]);
  });

  it("tries a single address again if a corrupt member responds, and fails if no other member does", async () => {
    const corrupt = rejecting(grpcCode.unavailable, corruptSourceText);
    let calls = 0;
    const balancer = await start((call) => (++calls < 3 ? corrupt : sending("good"))(call));
    assert.equal(await read(open(balancer).maintenance.snapshot()), "good");
    const error = await failure(read(open(await start(corrupt)).maintenance.snapshot()));
    assert.equal(error.message, corruptSourceText);
  });

  it("does not take a denied read for a missing leader", async () => {
    const range: UnaryScript = () => {
      throw new Rejection(grpcCode.permissionDenied, errorTable.permissionDenied.text);
    };
    const scripts = { unary: { "KV/Range": range }, read: { "Maintenance/Snapshot": sending("stale") } };
    const error = await failure(read(open((await startFakeServer(scripts)).endpoint).maintenance.snapshot()));
    assert.equal(error.code, "PERMISSION_DENIED");
  });

  it("tries the next endpoint if one sends nothing within the timeout", async () => {
    const endpoints = [await start(() => undefined), await start(sending("here"))];
    const download = open(endpoints.join(","), 300).maintenance.snapshot();
    assert.equal(await read(download), "here");
    assert.equal(download.endpoint, endpoints[1]);
  });

  it("does not restart after bytes have been delivered, which would duplicate them", async () => {
    let calls = 0;
    const script: ReadScript = (call) => {
      calls++;
      call.write(message("half", 4));
      void settleIo().then(() => rejecting(grpcCode.unavailable, "going down")(call));
    };
    const endpoints = [await start(script), await start(script)].join(",");
    const error = await failure(read(open(endpoints).maintenance.snapshot()));
    assert.deepEqual(
      [error.code, error.message, error.outcome],
      ["UNAVAILABLE", "going down", "not-applied"],
    );
    assert.equal(calls, 1);
  });

  it("fails with the server's error if the server rejects the call", async () => {
    const endpoint = await start(rejecting(grpcCode.permissionDenied, "etcdserver: permission denied"));
    const error = await failure(read(open(endpoint).maintenance.snapshot()));
    assert.deepEqual([error.code, error.message], ["PERMISSION_DENIED", "etcdserver: permission denied"]);
  });

  it("times out if no data arrives, without counting the time that a slow consumer takes", async () => {
    const endpoint = await start((call) => {
      call.write(message("a", 2));
      call.write(message("b", 1));
    });
    const clock = new TestClock();
    const pieces: string[] = [];
    const reading = failure(
      (async () => {
        for await (const bytes of openAt(
          { endpoints: endpoint, timeoutMs: 300 },
          clock,
        ).maintenance.snapshot()) {
          pieces.push(bytes.toString());
          clock.advance(500);
        }
      })(),
    );
    await until(() => pieces.length === 2);
    await clock.advanceInSteps(299);
    assert.ok(await isBlocked(reading));
    clock.advance(1);
    const error = await reading;
    assert.deepEqual([error.code, error.message], ["DEADLINE_EXCEEDED", "no data received for 300 ms"]);
    assert.deepEqual(pieces, ["a", "b"]);
  });

  it("is cancelled if the caller aborts its AbortSignal or breaks out of the for-await loop", async () => {
    let cancelled = 0;
    const endpoint = await start((call) => {
      call.on("cancelled", () => cancelled++);
      call.write(message("a", 1));
    });
    const client = open(endpoint);
    const abort = new AbortController();
    const error = await failure(
      (async () => {
        for await (const _ of client.maintenance.snapshot({ signal: abort.signal })) abort.abort();
      })(),
    );
    assert.equal(error.code, "CANCELLED");
    for await (const _ of client.maintenance.snapshot()) break;
    await until(() => cancelled >= 2);
    const early = new AbortController();
    const reading = failure(read(open(endpoint).maintenance.snapshot({ signal: early.signal })));
    // Abort while the connection is being established.
    early.abort();
    assert.equal((await reading).code, "CANCELLED");
    const late = await failure(read(client.maintenance.snapshot({ signal: abort.signal })));
    assert.equal(late.code, "CANCELLED");
  });

  it("releases its connection if the caller breaks out of the for-await loop early", async function () {
    this.timeout(5_000);
    const endpoint = await start((call) => {
      call.write(message("a", 2));
      call.write(message("b", 1));
    });
    const network = await startFakeNetwork(Number(endpoint.split(":")[1]));
    const client = open(network.endpoint);
    for await (const _ of client.maintenance.snapshot()) break;
    client.setEndpoints(endpoint);
    await until(() => network.connections === 0);
  });

  it("fails with INTERNAL if a message cannot be decoded", async () => {
    const endpoint = await start((call) => {
      call.write(Buffer.from([0x1a, 0x05, 0x00]));
      call.end();
    });
    const error = await failure(read(open(endpoint).maintenance.snapshot()));
    assert.equal(error.code, "INTERNAL");
  });
});
