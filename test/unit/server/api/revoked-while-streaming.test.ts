import assert from "node:assert/strict";
import { until } from "../../../e2e/cluster/harness/index.ts";
import { AuthWorld, doorNames, failureOf, type Grant, holds, type Span, spanOf } from "./auth-fixture.ts";
import { base64, type Call, type Json, published, routes } from "./doors.ts";

const world = new AuthWorld();
const REFUSED = /permission denied|invalid auth token|user name not found|revision of auth store is old/;

const put = (key: string, value: string, lease = 0): Promise<Json> =>
  world.root("KV/Put", { key: base64(key), value: base64(value), lease });

async function next(call: Call): Promise<Json> {
  const { value } = await call.answers.next();
  assert.ok(value !== undefined, "the stream goes on");
  return value;
}

/** All that still comes, up to the refusal that must end it. */
async function restOf(call: Call): Promise<Json[]> {
  const rest: Json[] = [];
  const read = async (): Promise<void> => {
    for await (const answer of call.answers) rest.push(answer);
  };
  assert.match((await failureOf(read())) ?? "it was served to its end", REFUSED);
  return rest;
}

interface Scene {
  /** Opens the call as the user. */
  open(request: Json): Call;
  revoke(): Promise<unknown>;
  /** Of the user, and of keys that are of this scene alone. */
  readonly name: string;
}

/** The user stands behind root, who goes when the user may not be there any more. */
async function waiting({ open, revoke, name }: Scene): Promise<void> {
  await put(`${name}/first`, "");
  const call = open({ name: base64(name), lease: 1 });
  await until(
    "the user has a claim",
    5_000,
    async () => (await world.root("KV/Range", spanOf(`${name}/1`)))["kvs"],
  );
  await revoke();
  await world.root("KV/DeleteRange", spanOf(`${name}/first`));
  assert.deepEqual(await restOf(call), []);
}

const scenes: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  "Watch/Watch": async ({ open, revoke, name }) => {
    const call = open({ create_request: spanOf(name) });
    assert.ok(!(await next(call))["canceled"]);
    await revoke();
    const startMs = performance.now();
    assert.match((await next(call))["cancel_reason"], REFUSED);
    assert.ok(performance.now() - startMs < 1_000);
    await put(name, "secret");
    // Its answer would come behind the event.
    call.send({ create_request: spanOf(name) });
    assert.match((await next(call))["cancel_reason"], REFUSED);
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
  "Lock/Lock": waiting,
  "Election/Campaign": waiting,
};

/** By what the user has lost. */
const revocations: Readonly<Record<string, (name: string, role: string) => Promise<unknown>>> = {
  role: (name, role) => world.root("Auth/UserRevokeRole", { name, role }),
  permission: (_name, role) => world.root("Auth/RoleRevokePermission", { role, ...spanOf("\0", "\0") }),
  password: (name) => world.root("Auth/UserChangePassword", { name, password: "other" }),
  account: (name) => world.root("Auth/UserDelete", { name }),
};

describe("A call that goes on", () => {
  let users = 0;
  const calls: Call[] = [];

  before(async function () {
    this.timeout(60_000);
    await world.start();
    await world.root("Lease/LeaseGrant", { ID: 1, TTL: 600 });
    // More than sockets and the server hold for who does not read.
    for (let at = 0; at < 160; at++) await put(`large/${at}`, "v".repeat(100_000));
  });
  afterEach(() => {
    for (const call of calls.splice(0)) call.close();
  });
  after(() => world.end());

  it("is tried here for every stream of proto/ that asks who calls", () => {
    const streams = [...published].filter(([, { responseStream }]) => responseStream).map(([rpc]) => rpc);
    assert.deepEqual(
      streams.filter((rpc) => !(rpc in scenes)),
      ["Health/Watch"],
    );
  });

  for (const [rpc, play] of Object.entries(scenes))
    for (const door of rpc in routes ? doorNames : (["gRPC"] as const))
      it(`ends when its user loses role, permission, password or account: ${rpc} over ${door} (etcd THREAT_MODEL)`, async () => {
        const isOfRoot = rpc === "Maintenance/Snapshot";
        for (const [lost, revocation] of Object.entries(revocations)) {
          if (isOfRoot && lost === "permission") continue;
          const name = `user${++users}-`;
          await world.addUser(name, [["READWRITE", "\0", "\0"]]);
          if (isOfRoot) await world.root("Auth/UserGrantRole", { user: name, role: "root" });
          const headers = await world.signIn(name);
          const open = (request: Json): Call => {
            calls.push(world.doors[door].open(rpc, request, headers));
            return calls.at(-1) as Call;
          };
          await play({ name, open, revoke: () => revocation(name, isOfRoot ? "root" : `${name}0`) });
        }
      });

  it("is a watch of granted keys alone, for every shape of watch and of grant (GHSA-xg4h-6gfc-h4m8, CVE-2026-73499)", async () => {
    const keys = ["v", "w", "x", "y", "z"];
    const places = keys.flatMap((key) => [key, `${key}\0`]);
    const shapes = keys.flatMap((key) => ["", "\0", ...keys].map((end): Span => [key, end]));
    const isEmpty = (span: Span): boolean => !holds(span, span[0]);
    const success = places.map((key) => ({ request_put: { key: base64(key) } }));
    const { revision } = (await world.root("KV/Txn", { success }))["header"];
    for (const granted of shapes.filter((span) => !isEmpty(span))) {
      const name = `user${++users}-`;
      await world.addUser(name, [["READ", ...granted] as Grant]);
      const headers = await world.signIn(name);
      const watch = async (span: Span): Promise<void> => {
        const request = { create_request: { ...spanOf(...span), start_revision: revision } };
        const call = world.doors.gRPC.open("Watch/Watch", request, headers);
        calls.push(call);
        const events: Json[] = (await next(call))["canceled"] ? [] : (await next(call))["events"];
        const asked = places.filter((at) => holds(span, at));
        const expected = asked.every((at) => holds(granted, at)) ? asked : [];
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
