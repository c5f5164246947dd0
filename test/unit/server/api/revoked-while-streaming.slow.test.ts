import assert from "node:assert/strict";
import { until } from "../../../support/harness/polling.ts";
import { base64, type Call, type Json, published, routes } from "./api-clients.ts";
import {
  AuthFixture,
  clientNames,
  failureOf,
  type Grant,
  rangeContains,
  type Span,
  spanOf,
} from "./auth-fixture.ts";
import { EventClient } from "./http/rest/watch/event-client.ts";

const fixture = new AuthFixture();
const REJECTED = /permission denied|invalid auth token|user name not found|revision of auth store is old/;
const REOPEN = /^14 .* authenticate and open a new stream$/;

const put = (key: string, value: string, lease = 0): Promise<Json> =>
  fixture.root("KV/Put", { key: base64(key), value: base64(value), lease });

async function next(call: Call): Promise<Json> {
  const { value } = await call.responses.next();
  assert.ok(value !== undefined, "the stream ended unexpectedly");
  return value;
}

/**
 * Returns the remaining responses, and asserts that the call ends with an authentication or permission error.
 */
async function restOf(call: Call): Promise<Json[]> {
  const rest: Json[] = [];
  const read = async (): Promise<void> => {
    for await (const response of call.responses) rest.push(response);
  };
  assert.match((await failureOf(read())) ?? "the call ended without an error", REJECTED);
  return rest;
}

interface Scenario {
  /** Opens the call as the user. */
  open(request: Json): Call;
  revoke(): Promise<unknown>;
  /** What the user loses, as a key of `revocations`. */
  readonly lost: string;
  /** The user's name, which is also the prefix of the keys that only this scenario uses. */
  readonly name: string;
}

/**
 * Queues the user behind another key in a lock or election, revokes the user's access, then deletes that
 * other key.
 */
async function waiting({ open, revoke, name }: Scenario): Promise<void> {
  await put(`${name}/first`, "");
  const call = open({ name: base64(name), lease: 1 });
  await until(
    async () => (await fixture.root("KV/Range", spanOf(`${name}/1`)))["kvs"],
    "the user's key is in the queue",
    5_000,
  );
  await revoke();
  await fixture.root("KV/DeleteRange", spanOf(`${name}/first`));
  assert.deepEqual(await restOf(call), []);
}

const scenarios: Readonly<Record<string, (scene: Scenario) => Promise<void>>> = {
  "Watch/Watch": async ({ open, revoke, name, lost }) => {
    let call = open({ create_request: spanOf(name) });
    assert.ok(!(await next(call))["canceled"]);
    await revoke();
    if (lost === "password") {
      assert.equal((await next(call))["events"], undefined, "expected a progress notification");
      assert.match((await failureOf(next(call))) ?? "", REOPEN);
      call = open({ create_request: spanOf(name) });
    }
    assert.match((await next(call))["cancel_reason"], REJECTED);
    if (lost !== "password") {
      assert.match((await failureOf(next(call))) ?? "", /^14 etcdserver: permission denied/);
      call = open({ create_request: spanOf(name) });
      assert.match((await next(call))["cancel_reason"], REJECTED);
    }
    await put(name, "secret");
    // If the event had been sent, it would arrive before the response to this request.
    call.send({ create_request: spanOf(name) });
    assert.match((await next(call))["cancel_reason"], REJECTED);
  },
  "Lease/LeaseKeepAlive": async ({ open, revoke, name }) => {
    await put(name, "", 1);
    const call = open({ ID: 1 });
    assert.equal((await next(call))["TTL"], "600");
    await revoke();
    call.send({ ID: 1 });
    assert.deepEqual(await restOf(call), []);
  },
  "Election/Observe": async ({ open, revoke, name }) => {
    await put(`${name}/1`, "public");
    const call = open({ name: base64(name) });
    assert.equal((await next(call))["kv"].value, base64("public"));
    await revoke();
    await put(`${name}/1`, "secret");
    assert.deepEqual(await restOf(call), []);
  },
  "KV/RangeStream": async ({ open, revoke }) => {
    const call = open(spanOf("large/", "large0"));
    await next(call);
    await revoke();
    assert.ok((await restOf(call)).every((chunk) => chunk["range_response"].header === undefined));
  },
  "Maintenance/Snapshot": async ({ open, revoke }) => {
    const call = open({});
    await next(call);
    await revoke();
    assert.ok((await restOf(call)).every((piece) => Number(piece["remaining_bytes"]) > 0));
  },
  "Archive/Follow": async ({ open, revoke, name }) => {
    // A position keeps the large base out of the stream.
    const first = open({});
    const { position } = (await next(first))["base_start"];
    first.close();
    const call = open({ position });
    await next(call);
    await revoke();
    await put(name, "secret");
    const entries = (await restOf(call)).flatMap((event) => event["entries"]?.entries ?? []);
    assert.ok(entries.every(({ data = "" }) => !Buffer.from(data, "base64").includes("secret")));
  },
  "Lock/Lock": waiting,
  "Election/Campaign": waiting,
};

/** Ways to revoke a user's access, by what the user loses. */
const revocations: Readonly<Record<string, (name: string, role: string) => Promise<unknown>>> = {
  role: (name, role) => fixture.root("Auth/UserRevokeRole", { name, role }),
  permission: (_name, role) => fixture.root("Auth/RoleRevokePermission", { role, ...spanOf("\0", "\0") }),
  password: (name) => fixture.root("Auth/UserChangePassword", { name, password: "other" }),
  account: (name) => fixture.root("Auth/UserDelete", { name }),
};

describe("Access control for long-running calls", () => {
  let users = 0;
  const calls: Call[] = [];

  before(async function () {
    this.timeout(60_000);
    await fixture.start();
    await fixture.root("Lease/LeaseGrant", { ID: 1, TTL: 600 });
    // Store more than the sockets and the server buffer for a client that does not read.
    for (let at = 0; at < 160; at++) await put(`large/${at}`, "v".repeat(100_000));
  });
  afterEach(() => {
    for (const call of calls.splice(0)) call.close();
  });
  after(() => fixture.end());

  it("is tested for every server-streaming or bidirectional RPC that requires authentication", () => {
    const streams = [...published].filter(([, { responseStream }]) => responseStream).map(([rpc]) => rpc);
    assert.deepEqual(
      streams.filter((rpc) => !(rpc in scenarios)),
      ["Health/Watch"],
    );
  });

  for (const [rpc, play] of Object.entries(scenarios))
    for (const clientName of rpc in routes ? clientNames : (["gRPC"] as const))
      it(`stops ${rpc} over ${clientName} when, for example, the user's role is revoked or password is changed (etcd THREAT_MODEL)`, async () => {
        const needsRoot = rpc === "Maintenance/Snapshot" || rpc === "Archive/Follow";
        for (const [lost, revocation] of Object.entries(revocations)) {
          if (needsRoot && lost === "permission") continue;
          const name = `user${++users}-`;
          await fixture.addUser(name, [["READWRITE", "\0", "\0"]]);
          if (needsRoot) await fixture.root("Auth/UserGrantRole", { user: name, role: "root" });
          const headers = await fixture.authenticate(name);
          const open = (request: Json): Call => {
            calls.push(fixture.clients[clientName].open(rpc, request, headers));
            return calls.at(-1) as Call;
          };
          await play({ name, lost, open, revoke: () => revocation(name, needsRoot ? "root" : `${name}0`) });
        }
      });

  for (const [lost, revocation] of Object.entries(revocations))
    it(`ends a stream of GET /v1/watch and rejects its reconnect when the user loses the ${lost}`, async () => {
      const name = `user${++users}-`;
      await fixture.addUser(name, [["READWRITE", "\0", "\0"]]);
      const headers = await fixture.authenticate(name);
      const open = (target: string) =>
        EventClient.open(Number(fixture.address.split(":").at(-1)), `/v1/watch/${target}`, headers);
      const idle = await (await open(name)).received(1);
      const loading = await open("large/?prefix&initial");
      loading.response.pause();
      await revocation(name, `${name}0`);
      loading.response.resume();
      const [status, code] = /role|permission/.test(lost)
        ? [403, "permission-denied"]
        : [401, "unauthenticated"];
      assert.deepEqual((await idle.closed()).summary.slice(1), [`problem ${code}`]);
      assert.equal((await loading.closed()).summary.at(-1), `problem ${code}`);
      assert.ok(loading.events.length < 160, "all initial values were sent");
      assert.equal((await open(name)).response.statusCode, status);
    });

  it("allows a watch only if the user has read permission for the entire watched key range (GHSA-xg4h-6gfc-h4m8, CVE-2026-73499)", async () => {
    const keys = ["v", "w", "x", "y", "z"];
    const places = keys.flatMap((key) => [key, `${key}\0`]);
    const shapes = keys.flatMap((key) => ["", "\0", ...keys].map((end): Span => [key, end]));
    const isEmpty = (span: Span): boolean => !rangeContains(span, span[0]);
    const success = places.map((key) => ({ request_put: { key: base64(key) } }));
    const { revision } = (await fixture.root("KV/Txn", { success }))["header"];
    for (const granted of shapes.filter((span) => !isEmpty(span))) {
      const name = `user${++users}-`;
      await fixture.addUser(name, [["READ", ...granted] as Grant]);
      const headers = await fixture.authenticate(name);
      const watch = async (span: Span): Promise<void> => {
        const request = { create_request: { ...spanOf(...span), start_revision: revision } };
        const call = fixture.clients.gRPC.open("Watch/Watch", request, headers);
        calls.push(call);
        const events: Json[] = (await next(call))["canceled"] ? [] : (await next(call))["events"];
        const requested = places.filter((at) => rangeContains(span, at));
        const expected = requested.every((at) => rangeContains(granted, at)) ? requested : [];
        assert.deepEqual(
          events.map(({ kv }) => kv.key),
          expected.map(base64),
          JSON.stringify({ granted, span }),
        );
        call.close();
      };
      await Promise.all(shapes.map(watch));
    }
  });
});
