/** What etcd, Node or a library had to publish (SECURITY.md), where it takes a whole server to try it. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { request as httpRequest, type IncomingMessage } from "node:http";
import { connect } from "node:net";
import { join } from "node:path";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import { until } from "../../e2e/cluster/harness/index.ts";
import { freePorts } from "../../support/harness/index.ts";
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
import type { ServerWorld } from "./server-fixture.ts";

const seed = Number(process.env["METASTORE_SEED"] ?? 1);
const oneOf = <T>(prng: Prng, all: readonly T[]): T => all[prng.below(all.length)] as T;

/** The names of the fields of a request, by proto/. */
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

/** As text: an object cannot be given a field named __proto__ in passing. */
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
  setFlagsFromString("--expose-gc");
  runInNewContext("gc")();
  return process.memoryUsage().heapUsed;
}

describe("A server that is tried with what went wrong elsewhere", function () {
  this.timeout(60_000);
  let world: ServerWorld;
  let address: string;
  let keysAddress: string;
  let grpc: ApiClient;
  let gateway: ApiClient;

  before(async () => {
    world = await newServerFixture();
    const server = await world.start({
      "bcrypt-cost": 4,
      "max-learners": 3,
      "password-min-length": 4,
      port: 0,
    });
    address = server.addresses.client[0] ?? "";
    keysAddress = server.addresses.keys ?? "";
    [grpc, gateway] = [new GrpcApiClient(address), new GatewayApiClient(address)];
  });
  afterEach(() => grpc.invoke("KV/Put", { key: base64("it goes on") }));
  after(async () => {
    for (const door of [grpc, gateway]) door.close();
    await world.end();
  });

  /** The status of the answer. What would wait for something is ended by its deadline. */
  async function statusOf(at: string, method: string, path: string, body = "", more = {}): Promise<number> {
    const [host, port] = at.split(":");
    const headers = { "grpc-timeout": "300m", ...more };
    const outgoing = httpRequest({ host, port, method, path, headers }).end(body);
    const [incoming] = (await once(outgoing, "response")) as [IncomingMessage];
    await once(incoming.resume(), "end");
    return incoming.statusCode ?? 0;
  }

  it("spends no time to speak of on paths and headers that are made for patterns to go astray (redos, CVE-2024-45296, CVE-2026-4926)", async () => {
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
    const longMs = await tryAll(15_000);
    // One pattern that goes back and forth takes a fifth of a second for each request that it sees.
    assert.ok(longMs < 2 * shortMs + 300, `${longMs} ms, and ${shortMs} ms for short ones`);
  });

  it("gives no object a field through JSON that names its prototype (proto-keys)", async () => {
    const before = Object.getOwnPropertyDescriptors(Object.prototype);
    const planted = '{"planted":1,"key":"YQ=="}';
    for (const fields of [`"__proto__":${planted}`, `"constructor":{"prototype":${planted}}`]) {
      const within = ["create_request", "perm", "options", "leader"].map((name) => `"${name}":{${fields}}`);
      for (const route of Object.values(routes).filter((each) => !/snapshot|lock|campaign/.test(each)))
        await statusOf(
          address,
          "POST",
          `/v3/${route}`,
          `{${[fields, ...within, `"success":[{${fields}}]`]}}`,
        );
      assert.equal(await statusOf(address, "POST", "/v3/kv/put", `{${fields}}`), 400, "it has no key");
    }
    for (const at of [address, keysAddress])
      await statusOf(at, "PUT", "/__proto__?__proto__[planted]=1&constructor[prototype][planted]=1", "1");
    assert.deepEqual(Object.getOwnPropertyDescriptors(Object.prototype), before);
  });

  it(`answers random JSON at every route of the gateway, and never by an error that nobody foresaw (openapi-fuzz; seed ${seed})`, async () => {
    const prng = createPrng(seed);
    // Alarms would end the writes of the tests behind this one: test:requests raises them.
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
      world.logged().filter((line) => /unexpected error/.test(line)),
      [],
    );
  });

  it("refuses an election's request that names no leader at the gateway (etcd PR 9379)", async () => {
    for (const rpc of ["Election/Proclaim", "Election/Resign"])
      await assert.rejects(gateway.invoke(rpc, {}), /"leader" field must be provided/);
  });

  it("takes no new password that is shorter than --password-min-length (CVE-2020-15115)", async () => {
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
    until("no watcher is left", 10_000, async () => (await watchers()) === "0" || undefined);

  it("goes on when watchers at the gateway leave while their events are being sent (etcd PR 19522)", async () => {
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

  it("keeps nothing of watches that were cancelled, or whose call has ended (watch-churn, etcd PR 18784, etcd PR 11850)", async () => {
    const lasting = grpc.open("Watch/Watch", { progress_request: {} }, {});
    let id = 0;
    const churn = async (rounds: number): Promise<void> => {
      for (let round = 0; round < rounds; round++) {
        for (let each = 0; each < 100; each++) {
          lasting.send({ create_request: { ...spanOf(`k${++id}`, each % 2 ? "l" : ""), watch_id: id } });
          lasting.send({ cancel_request: { watch_id: id } });
        }
        for (let cancelled = 0; cancelled < 100; )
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
    // 15,000 watchers or 1,500 calls that were kept would take two megabytes or more.
    const grownBytes = heapBytes() - before;
    assert.ok(grownBytes < 1_500_000, `${grownBytes} bytes more`);
    lasting.close();
  });

  it("closes a connection after its GOAWAY, though the client stays and goes on sending (CVE-2026-48937)", async () => {
    const [host = "", port] = address.split(":");
    const frame = (hex: string): Buffer => Buffer.from(hex, "hex");
    const socket = connect({ host, port: Number(port), allowHalfOpen: true }).on("error", () => {});
    const received: Buffer[] = [];
    socket.on("data", (piece: Buffer) => received.push(piece));
    socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
    // SETTINGS, and a WINDOW_UPDATE by which the connection's window overflows.
    socket.write(frame("000000040000000000" + "0000040800000000007fffffff"));
    await until("the server has closed it", 15_000, () => {
      socket.write(frame("0000080600000000000000000000000000"));
      return socket.destroyed || undefined;
    });
    assert.ok(Buffer.concat(received).includes(frame("070000000000")), "GOAWAY");
  });

  it(`keeps its list of members through random changes, also of members that are gone or never were (etcd PR 20051; seed ${seed})`, async () => {
    const prng = createPrng(seed);
    const list = async (): Promise<Json[]> => (await grpc.invoke("Cluster/MemberList", {}))["members"];
    const urlOf = new Map((await list()).map(({ ID, peerURLs }) => [ID, peerURLs[0]]));
    const ids = ["0", "5"];
    for (let step = 1; step <= 80; step++) {
      const [ID, url] = [oneOf(prng, ids), `http://127.0.0.1:${step}`];
      const change = oneOf(prng, ["Add", "Promote", "Update", "Remove"]);
      const asked = grpc.invoke(`Cluster/Member${change}`, { ID, peerURLs: [url], isLearner: true });
      // A learner that was never started is not fit to vote.
      const isPossible = change === "Add" ? urlOf.size < 4 : change !== "Promote" && urlOf.has(ID);
      const failure = await failureOf(asked);
      assert.equal(failure === undefined, isPossible, `${change} ${ID}: ${failure}`);
      if (isPossible && change === "Remove") urlOf.delete(ID);
      if (isPossible && change === "Update") urlOf.set(ID, url);
      if (isPossible && change === "Add") urlOf.set(ids[ids.push((await asked)["member"].ID) - 1], url);
      assert.deepEqual(new Map((await list()).map(({ ID, peerURLs }) => [ID, peerURLs[0]])), urlOf);
    }
  });
});

describe("Three members under writes", function () {
  this.timeout(60_000);
  let world: ServerWorld;
  let doors: ApiClient[] = [];

  before(async () => {
    world = await newServerFixture();
    const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
    const start = (url: string, at: number) =>
      world.start({
        ...{ name: `m${at}`, "data-dir": join(world.folder, `m${at}`), "bcrypt-cost": 4 },
        ...{ "listen-peer-urls": url, "initial-advertise-peer-urls": url },
        "initial-cluster": urls.map((each, its) => `m${its}=${each}`).join(","),
      });
    doors = (await Promise.all(urls.map(start))).map(
      ({ addresses }) => new GrpcApiClient(addresses.client[0] ?? ""),
    );
  });
  after(async () => {
    for (const door of doors) door.close();
    await world.end();
  });

  it("have the same keys, the answered ones, while authentication is switched on and off (etcd issue 14571)", async () => {
    const [first] = doors as [ApiClient];
    await first.invoke("Auth/UserAdd", { name: "root", password: "root" });
    await first.invoke("Auth/UserGrantRole", { user: "root", role: "root" });
    const [answered, refused, unknown] = [[], [], []] as [string[], string[], string[]];
    let isOver = false;
    const writers = [...doors, ...doors].map(async (door, writer) => {
      for (let count = 0; !isOver; count++) {
        const key = base64(`${writer}/${count}`);
        const failure = await failureOf(door.invoke("KV/Put", { key }));
        if (failure === undefined) answered.push(key);
        else (/user name is empty/.test(failure) ? refused : unknown).push(key);
      }
    });
    const untilMore = (keys: string[], count = keys.length) =>
      until("more writes", 10_000, () => keys.length > count + 10 || undefined);
    try {
      for (const door of [...doors, ...doors]) {
        await door.invoke("Auth/AuthEnable", {});
        await untilMore(refused);
        const { token } = await door.invoke("Auth/Authenticate", { name: "root", password: "root" });
        await door.invoke("Auth/AuthDisable", {}, { token });
        await untilMore(answered);
      }
    } finally {
      isOver = true;
      await Promise.all(writers);
    }
    const { revision } = (await first.invoke("KV/Put", { key: base64("the last") }))["header"];
    const read = (door: ApiClient) => door.invoke("KV/Range", { ...spanOf("0", "9"), revision });
    const [kvs = [], ...others] = (await Promise.all(doors.map(read))).map((answer): Json[] => answer["kvs"]);
    assert.deepEqual(others, [kvs, kvs]);
    const keys = kvs.map(({ key }) => key).filter((key) => !unknown.includes(key));
    assert.deepEqual(keys.toSorted(), answered.toSorted());
  });
});

describe("A server with authentication that has started from a snapshot", () => {
  it("ends leases when their time is over, and their keys with them (etcd PR 13205)", async function () {
    this.timeout(60_000);
    const world = await newServerFixture();
    const flags = { "bcrypt-cost": 4, "snapshot-count": 5 };
    const first = await world.start(flags);
    let door = new GrpcApiClient(first.addresses.client[0] ?? "");
    try {
      await door.invoke("Auth/UserAdd", { name: "root", password: "root" });
      await door.invoke("Auth/UserGrantRole", { user: "root", role: "root" });
      await door.invoke("Auth/AuthEnable", {});
      const { token } = await door.invoke("Auth/Authenticate", { name: "root", password: "root" });
      const key = base64("leased");
      await door.invoke("Lease/LeaseGrant", { ID: 7, TTL: 4 }, { token });
      // So much log that a snapshot is worth it.
      for (let count = 0; count < 20; count++) {
        await door.invoke("Lease/LeaseKeepAlive", { ID: 7 }, { token });
        await door.invoke("KV/Put", { key, lease: 7, value: "AAAA".repeat(300_000) }, { token });
      }
      const files = () => readdirSync(world.folder, { recursive: true }).join("\n");
      await until("there is a snapshot", 10_000, () => /\.snap$/m.test(files()) || undefined);
      door.close();
      await first.close();
      door = new GrpcApiClient((await world.start(flags)).addresses.client[0] ?? "");
      await assert.rejects(door.invoke("KV/Range", { key }), /user name is empty/);
      const isGone = async () =>
        (await door.invoke("KV/Range", { key }, { token }))["kvs"] === undefined || undefined;
      await until("the key is gone", 20_000, isGone);
    } finally {
      door.close();
      await world.end();
    }
  });
});
