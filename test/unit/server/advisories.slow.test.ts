/**
 * Regression tests for vulnerabilities and bugs published for etcd, Node or a library (see test/README.md) that
 * need a complete server.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { connect } from "node:net";
import { join } from "node:path";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import { collectGarbage } from "../../support/harness/garbage.ts";
import { freePorts } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import {
  type ApiClient,
  base64,
  GatewayApiClient,
  GrpcApiClient,
  type Json,
  methodOf,
  routes,
} from "./api/api-clients.ts";
import { failureOf, newServerFixture, spanOf } from "./api/auth-fixture.ts";
import type { ServerFixture } from "./server-fixture.ts";

const seed = Number(process.env["METASTORE_SEED"] ?? 1);
const oneOf = <T>(prng: Prng, all: readonly T[]): T => all[prng.below(all.length)] as T;

/** Returns the field names of an RPC's request message, as declared in proto/. */
function fieldsOf(rpc: string): string[] {
  const { field } = methodOf(rpc).requestType.type as { field: { name: string }[] };
  return field.map(({ name }) =>
    name.replace(/[A-Z](?=[a-z])/g, (letter, at) => (at ? `_${letter.toLowerCase()}` : letter)),
  );
}

const anyField = [...Object.keys(routes).flatMap(fieldsOf), "__proto__", "constructor", "prototype"];
const oddValues = [
  '""',
  '"YQ=="',
  '"AA=="',
  '"\\ud800"',
  "0",
  "1",
  "-1",
  "0.5",
  "1e99",
  '"18446744073709551616"',
  "null",
  "true",
  "[]",
  "{}",
];

/**
 * Returns a random JSON object with unusual values. It is built as text because an object literal cannot
 * easily hold a `__proto__` field.
 */
function oddObject(prng: Prng, names: readonly string[], depth = 0): string {
  const value = (): string => {
    if (depth > 2 || prng.below(4) > 0) return oneOf(prng, oddValues);
    const inner = oddObject(prng, anyField, depth + 1);
    return prng.below(2) === 0 ? inner : `[${inner}]`;
  };
  const fields = Array.from({ length: prng.below(4) }, () => `"${oneOf(prng, names)}":${value()}`);
  return `{${fields.join(",")}}`;
}

function heapBytes(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

describe("Server, tested against known vulnerabilities and bugs", function () {
  this.timeout(60_000);
  let fixture: ServerFixture;
  let address: string;
  let keysAddress: string;
  let grpc: ApiClient;
  let gateway: ApiClient;

  before(async () => {
    fixture = await newServerFixture();
    const server = await fixture.start({
      "bcrypt-cost": 4,
      "max-learners": 3,
      "password-min-length": 4,
      port: 0,
    });
    address = server.addresses.client[0] ?? "";
    keysAddress = server.addresses.keys ?? "";
    [grpc, gateway] = [new GrpcApiClient(address), new GatewayApiClient(address)];
  });
  afterEach(() => grpc.invoke("KV/Put", { key: base64("still serving") }));
  after(async () => {
    for (const client of [grpc, gateway]) client.close();
    await fixture.end();
  });

  /**
   * Sends an HTTP request and returns the response status. A short deadline ends requests that would block.
   */
  async function statusOf(at: string, method: string, path: string, body = "", more = {}): Promise<number> {
    const [host, port] = at.split(":");
    const headers = { "grpc-timeout": "300m", ...more };
    const outgoing = httpRequest({ host, port, method, path, headers }).end(body);
    const [incoming] = (await once(outgoing, "response")) as [IncomingMessage];
    await once(incoming.resume(), "end");
    return incoming.statusCode ?? 0;
  }

  it("uses little CPU on paths and headers crafted to cause regular expression backtracking (redos, CVE-2024-45296, CVE-2026-4926)", async () => {
    const tryAll = async (length: number): Promise<number> => {
      const before = process.cpuUsage();
      for (const at of [address, keysAddress])
        for (const piece of ["/", "-a", "/a", ".", "%2F", "?", "a=&", " ", ",", ":", ";q=", '"', "0"]) {
          const text = `${piece.repeat(length / piece.length)}!`;
          for (const start of piece === " " ? [] : ["/", "/v3/", "/v1/keys/", "/readyz/", "/health?"])
            await statusOf(at, "GET", `${start}${text}`);
          for (const name of ["host", "origin", "accept", "authorization", "if-match", "content-type"])
            await statusOf(at, "PUT", "/key", "", { [name]: `a${text}` });
        }
      const { user, system } = process.cpuUsage(before);
      return (user + system) / 1_000;
    };
    const shortMs = await tryAll(30);
    // The lower of two measurements is less likely to include a full garbage collection.
    const longMs = Math.min(await tryAll(15_000), await tryAll(15_000));
    // A single backtracking pattern would add about 200 ms to each request that it sees.
    assert.ok(
      longMs < 2 * shortMs + 1_000,
      `long inputs took ${longMs} ms of CPU, short inputs ${shortMs} ms`,
    );
  });

  it("does not pollute Object.prototype when JSON or a query contains __proto__ or constructor keys (proto-keys)", async () => {
    const before = Object.getOwnPropertyDescriptors(Object.prototype);
    const injected = '{"polluted":1,"key":"YQ=="}';
    for (const fields of [`"__proto__":${injected}`, `"constructor":{"prototype":${injected}}`]) {
      const within = ["create_request", "perm", "options", "leader"].map((name) => `"${name}":{${fields}}`);
      for (const route of Object.values(routes).filter((each) => !/snapshot|lock|campaign/.test(each)))
        await statusOf(
          address,
          "POST",
          `/v3/${route}`,
          `{${[fields, ...within, `"success":[{${fields}}]`]}}`,
        );
      assert.equal(
        await statusOf(address, "POST", "/v3/kv/put", `{${fields}}`),
        400,
        "the key must not be inherited from the prototype",
      );
    }
    for (const at of [address, keysAddress])
      await statusOf(at, "PUT", "/__proto__?__proto__[polluted]=1&constructor[prototype][polluted]=1", "1");
    assert.deepEqual(Object.getOwnPropertyDescriptors(Object.prototype), before);
  });

  it(`handles random JSON on every gateway route without an unexpected error (openapi-fuzz; seed ${seed})`, async () => {
    const prng = createPrng(seed);
    // Skip Alarm, because an alarm would block the writes of later tests.
    const rpcs = Object.keys(routes).filter((rpc) => rpc !== "Maintenance/Alarm");
    const bodies = rpcs.map((rpc) =>
      Array.from({ length: 20 }, () => oddObject(prng, [...fieldsOf(rpc), "other"])),
    );
    const statuses = new Set<number>();
    await Promise.all(
      rpcs.map(async (rpc, at) => {
        for (const body of bodies[at] ?? [])
          statuses.add(await statusOf(address, "POST", `/v3/${routes[rpc]}`, body));
      }),
    );
    assert.ok(statuses.has(200) && statuses.has(400));
    assert.deepEqual(
      fixture.logged().filter((line) => /unexpected error/.test(line)),
      [],
    );
  });

  it('rejects the election calls Proclaim and Resign over the JSON gateway if the "leader" field is missing (etcd PR 9379)', async () => {
    for (const rpc of ["Election/Proclaim", "Election/Resign"])
      await assert.rejects(gateway.invoke(rpc, {}), /"leader" field must be provided/);
  });

  it("rejects a new password that is shorter than --password-min-length (CVE-2020-15115)", async () => {
    const tooShort = /3 etcdserver: a password must have 4 characters/;
    for (const password of ["", "abc", "🔑🔑🔑"])
      await assert.rejects(grpc.invoke("Auth/UserAdd", { name: "alice", password }), tooShort);
    await grpc.invoke("Auth/UserAdd", { name: "alice", password: "abcd" });
    await assert.rejects(
      gateway.invoke("Auth/UserChangePassword", { name: "alice", password: "abc" }),
      tooShort,
    );
    await grpc.invoke("Auth/UserAdd", { name: "bob", options: { no_password: true } });
  });

  const watchers = async (): Promise<string | undefined> =>
    /^etcd_debugging_mvcc_watcher_total (\d+)/m.exec(
      await (await fetch(`http://${address}/metrics`)).text(),
    )?.[1];
  const untilNoWatchers = () =>
    until(async () => (await watchers()) === "0" || undefined, "no watcher is left", 10_000);

  it("keeps serving when gateway watchers disconnect while events are being sent to them (etcd PR 19522)", async () => {
    const key = base64("busy");
    for (let round = 0; round < 5; round++) {
      const calls = Array.from({ length: 10 }, () =>
        gateway.open("Watch/Watch", { create_request: { key } }, {}),
      );
      for (const { responses } of calls) assert.equal((await responses.next()).value?.["created"], true);
      const puts = calls.map((call) =>
        grpc.invoke("KV/Put", { key, value: "AAAA".repeat(20_000) }).then(call.close),
      );
      await Promise.all(puts);
    }
    await untilNoWatchers();
  });

  it("does not leak memory for canceled watches or closed watch streams (watch-churn, etcd PR 18784, etcd PR 11850)", async () => {
    const lasting = grpc.open("Watch/Watch", { progress_request: {} }, {});
    let id = 0;
    const churn = async (rounds: number): Promise<void> => {
      for (let round = 0; round < rounds; round++) {
        for (let each = 0; each < 100; each++) {
          lasting.send({ create_request: { ...spanOf(`k${++id}`, each % 2 ? "l" : ""), watch_id: id } });
          lasting.send({ cancel_request: { watch_id: id } });
        }
        for (let cancelled = 0; cancelled < 100;)
          if ((await lasting.responses.next()).value?.["canceled"]) cancelled++;
        await Promise.all(
          Array.from({ length: 10 }, () =>
            grpc.invoke("Watch/Watch", { create_request: spanOf(`k${++id}`) }),
          ),
        );
      }
      await untilNoWatchers();
    };
    await churn(50);
    const before = heapBytes();
    await churn(150);
    // Leaking the 15,000 watchers or the 1,500 streams would take at least 2 MB.
    const grownBytes = heapBytes() - before;
    assert.ok(grownBytes < 1_500_000, `the heap grew by ${grownBytes} bytes`);
    lasting.close();
  });

  it("closes a connection after sending GOAWAY even if the client keeps sending (CVE-2026-48937)", async () => {
    const [host = "", port] = address.split(":");
    const frame = (hex: string): Buffer => Buffer.from(hex, "hex");
    const socket = connect({ host, port: Number(port), allowHalfOpen: true }).on("error", () => {});
    const received: Buffer[] = [];
    socket.on("data", (piece: Buffer) => received.push(piece));
    socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    // Send SETTINGS, then a WINDOW_UPDATE that overflows the connection's window.
    socket.write(frame("000000040000000000" + "0000040800000000007fffffff"));
    await until(
      () => {
        socket.write(frame("0000080600000000000000000000000000"));
        return socket.destroyed || undefined;
      },
      "the server has closed the connection",
      15_000,
    );
    assert.ok(Buffer.concat(received).includes(frame("070000000000")), "GOAWAY");
  });

  it(`keeps a correct member list through random changes, including changes to removed or unknown members (etcd PR 20051; seed ${seed})`, async () => {
    const prng = createPrng(seed);
    const list = async (): Promise<Json[]> => (await grpc.invoke("Cluster/MemberList", {}))["members"];
    const urlOf = new Map((await list()).map(({ ID, peerURLs }) => [ID, peerURLs[0]]));
    const ids = ["0", "5"];
    for (let step = 1; step <= 80; step++) {
      const [ID, url] = [oneOf(prng, ids), `http://127.0.0.1:${step}`];
      const change = oneOf(prng, ["Add", "Promote", "Update", "Remove"]);
      const pending = grpc.invoke(`Cluster/Member${change}`, { ID, peerURLs: [url], isLearner: true });
      // A learner that has never started cannot be promoted.
      const isPossible = change === "Add" ? urlOf.size < 4 : change !== "Promote" && urlOf.has(ID);
      const failure = await failureOf(pending);
      assert.equal(failure === undefined, isPossible, `${change} ${ID}: ${failure}`);
      if (isPossible && change === "Remove") urlOf.delete(ID);
      if (isPossible && change === "Update") urlOf.set(ID, url);
      if (isPossible && change === "Add") urlOf.set(ids[ids.push((await pending)["member"].ID) - 1], url);
      assert.deepEqual(new Map((await list()).map(({ ID, peerURLs }) => [ID, peerURLs[0]])), urlOf);
    }
  });
});

describe("Three-member cluster under write load", function () {
  this.timeout(60_000);
  let fixture: ServerFixture;
  let clients: ApiClient[] = [];

  before(async () => {
    fixture = await newServerFixture();
    const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
    const start = (url: string, at: number) =>
      fixture.start({
        name: `m${at}`,
        "data-dir": join(fixture.folder, `m${at}`),
        "bcrypt-cost": 4,
        "listen-peer-urls": url,
        "initial-advertise-peer-urls": url,
        "initial-cluster": urls.map((each, its) => `m${its}=${each}`).join(","),
      });
    clients = (await Promise.all(urls.map(start))).map(
      ({ addresses }) => new GrpcApiClient(addresses.client[0] ?? ""),
    );
  });
  after(async () => {
    for (const client of clients) client.close();
    await fixture.end();
  });

  it("stores all acknowledged writes and no rejected ones on every member while authentication is turned on and off (etcd issue 14571)", async () => {
    const [first] = clients as [ApiClient];
    await first.invoke("Auth/UserAdd", { name: "root", password: "root" });
    await first.invoke("Auth/UserGrantRole", { user: "root", role: "root" });
    const [acknowledged, rejected, unknown] = [[], [], []] as [string[], string[], string[]];
    let isOver = false;
    const writers = [...clients, ...clients].map(async (client, writer) => {
      for (let count = 0; !isOver; count++) {
        const key = base64(`${writer}/${count}`);
        const failure = await failureOf(client.invoke("KV/Put", { key }));
        if (failure === undefined) acknowledged.push(key);
        else (/user name is empty/.test(failure) ? rejected : unknown).push(key);
      }
    });
    const untilMore = (keys: string[], count = keys.length) =>
      until(() => keys.length > count + 10 || undefined, "more writes", 10_000);
    try {
      for (const client of [...clients, ...clients]) {
        await client.invoke("Auth/AuthEnable", {});
        await untilMore(rejected);
        const { token } = await client.invoke("Auth/Authenticate", { name: "root", password: "root" });
        await client.invoke("Auth/AuthDisable", {}, { token });
        await untilMore(acknowledged);
      }
    } finally {
      isOver = true;
      await Promise.all(writers);
    }
    const { revision } = (await first.invoke("KV/Put", { key: base64("the last") }))["header"];
    const read = (client: ApiClient) => client.invoke("KV/Range", { ...spanOf("0", "9"), revision });
    const [kvs = [], ...others] = (await Promise.all(clients.map(read))).map(
      (response): Json[] => response["kvs"],
    );
    assert.deepEqual(others, [kvs, kvs]);
    const keys = kvs.map(({ key }) => key).filter((key) => !unknown.includes(key));
    assert.deepEqual(keys.toSorted(), acknowledged.toSorted());
  });
});

describe("Server with authentication, restarted from a snapshot", () => {
  it("expires leases and deletes their keys (etcd PR 13205)", async function () {
    this.timeout(60_000);
    const fixture = await newServerFixture();
    const flags = { "bcrypt-cost": 4, "snapshot-count": 5 };
    const first = await fixture.start(flags);
    let client = new GrpcApiClient(first.addresses.client[0] ?? "");
    try {
      await client.invoke("Auth/UserAdd", { name: "root", password: "root" });
      await client.invoke("Auth/UserGrantRole", { user: "root", role: "root" });
      await client.invoke("Auth/AuthEnable", {});
      const { token } = await client.invoke("Auth/Authenticate", { name: "root", password: "root" });
      const key = base64("leased");
      await client.invoke("Lease/LeaseGrant", { ID: 7, TTL: 4 }, { token });
      // Write enough log to trigger a snapshot.
      for (let count = 0; count < 20; count++) {
        await client.invoke("Lease/LeaseKeepAlive", { ID: 7 }, { token });
        await client.invoke("KV/Put", { key, lease: 7, value: "AAAA".repeat(300_000) }, { token });
      }
      const files = () => readdirSync(fixture.folder, { recursive: true }).join("\n");
      await until(() => /\.snap$/m.test(files()) || undefined, "there is a snapshot", 10_000);
      client.close();
      await first.close();
      client = new GrpcApiClient((await fixture.start(flags)).addresses.client[0] ?? "");
      await assert.rejects(client.invoke("KV/Range", { key }), /user name is empty/);
      const isGone = async () =>
        (await client.invoke("KV/Range", { key }, { token }))["kvs"] === undefined || undefined;
      await until(isGone, "the key is gone", 20_000);
    } finally {
      client.close();
      await fixture.end();
    }
  });
});
