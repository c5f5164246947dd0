import assert from "node:assert/strict";
import { httpRoutes } from "../../../../src/codec/index.ts";
import { AuthWorld, BAD_TOKEN, DENIED, doorNames, failureOf, NO_USER, spanOf } from "./auth-fixture.ts";
import { base64, type Door, Failure, type Headers, type Json, methodOf, published, routes } from "./doors.ts";
import {
  type Case,
  callers,
  casesOf,
  type Facts,
  grantsOf,
  keys,
  leaseOfKey,
  may,
  refusalFor,
  secretOf,
} from "./who-may-call-oracle.ts";

const world = new AuthWorld();
const everything = spanOf("\0", "\0");
const headersOf = new Map<string, Headers>();
const facts: { -readonly [Name in keyof Facts]: string } = {
  revision: "",
  memberId: "",
  learnerId: "",
  freeUrl: "",
};

/** A token that was given an hour ago, and has not been used since. */
async function expiredToken(): Promise<Headers> {
  const { now } = Date;
  Date.now = () => now() - 3_600_000;
  try {
    return await world.signIn("root");
  } finally {
    Date.now = now;
  }
}

/** A token that was good for everything, and is known to the server as that, before `change`. */
async function outdatedToken(change: string): Promise<Headers> {
  await failureOf(world.root("Auth/UserDelete", { name: change }));
  await world.addUser(change, []);
  await world.root("Auth/UserGrantRole", { user: change, role: "root" });
  const headers = await world.signIn(change);
  await world.doors.gRPC.ask(`Auth/${change}`, { name: change, password: "other" }, headers);
  return headers;
}

async function signAllIn(): Promise<void> {
  for (const user of [...Object.keys(grantsOf), "root"]) headersOf.set(user, await world.signIn(user));
  const strangers = headersOf.get("stranger")?.["authorization"] ?? "";
  const root = Buffer.from("root").toString("base64url");
  headersOf
    .set("nobody", {})
    .set("made up", { authorization: "abcdefghijklmnop.7" })
    .set("forged", { authorization: strangers.replace(/^[^.]*/, root) })
    .set("expired", await expiredToken())
    .set("of an earlier password", await outdatedToken("UserChangePassword"))
    .set("of a removed user", await outdatedToken("UserDelete"));
}

async function restoreKeys(): Promise<void> {
  const { leases = [] } = await world.root("Lease/LeaseLeases");
  const [wanted, there] = [["1", "2", "3", "4"], leases.map(({ ID }: Json) => ID) as string[]];
  await Promise.all([
    world.root("KV/DeleteRange", everything),
    ...there.filter((ID) => !wanted.includes(ID)).map((ID) => world.root("Lease/LeaseRevoke", { ID })),
    ...wanted
      .filter((ID) => !there.includes(ID))
      .map((ID) => world.root("Lease/LeaseGrant", { ID, TTL: 600 })),
  ]);
  const success = keys.map((key) => ({
    request_put: { key: base64(key), value: base64(secretOf(key)), lease: leaseOfKey[key] },
  }));
  facts.revision = (await world.root("KV/Txn", { success }))["header"].revision;
}

async function restoreUsers(): Promise<void> {
  if ((await world.root("Auth/AuthStatus"))["enabled"] !== true) {
    await world.enable();
    await signAllIn();
  }
  for (const name of ["new", "spare"]) await failureOf(world.root("Auth/UserDelete", { name }));
  for (const role of ["new", "spare0"]) await failureOf(world.root("Auth/RoleDelete", { role }));
  await world.addUser("spare", [["READ", "z"]]);
}

let learners = 10;

async function restoreMembers(): Promise<void> {
  const { header, members } = await world.root("Cluster/MemberList");
  facts.memberId = header.member_id;
  for (const { ID, isLearner } of members) if (isLearner) await world.root("Cluster/MemberRemove", { ID });
  // An id is made of the URL and the second, and none is given twice.
  const learner = { peerURLs: [`http://127.0.0.1:${++learners}`], isLearner: true };
  facts.learnerId = (await world.root("Cluster/MemberAdd", learner))["member"].ID;
  facts.freeUrl = `http://127.0.0.1:${++learners}`;
}

const changesNothing = (rpc: string): boolean =>
  methodOf(rpc).responseStream ||
  /\/Range$|Get$|List$|Status$|Authenticate$|Check$|TimeToLive$|Leases$|\/Leader$/.test(rpc);

/** Undoes what a call that was let in has done. */
async function restoreAfter(rpc: string): Promise<void> {
  if (rpc.startsWith("Auth/")) await restoreUsers();
  else if (rpc.startsWith("Cluster/")) await restoreMembers();
  else if (rpc.startsWith("Maintenance/"))
    await world.root("Maintenance/Alarm", {
      action: "DEACTIVATE",
      memberID: facts.memberId,
      alarm: "NOSPACE",
    });
  else await restoreKeys();
}

/** All that calls can change. Revisions only rise, so nothing is changed and changed back unseen. */
function state(): Promise<unknown> {
  const before = { ...everything, revision: Number(facts.revision) - 1 };
  return Promise.all([
    world.root("KV/Range", everything),
    failureOf(world.root("KV/Range", before)),
    world.root("Lease/LeaseLeases").then(({ leases }) => leases.map(({ ID }: Json) => ID).toSorted()),
    world.root("Auth/AuthStatus"),
    world.root("Cluster/MemberList"),
    world.root("Maintenance/Alarm"),
  ]);
}

/** Streams without an end are read until they have told something. */
async function outcomeOf(door: Door, rpc: string, request: Json, caller: string) {
  const call = door.open(rpc, request, headersOf.get(caller) as Headers);
  const answers: Json[] = [];
  const read = async (): Promise<void> => {
    for await (const answer of call.answers) {
      answers.push(answer);
      if (answer["canceled"]) throw watchFailure(answer["cancel_reason"]);
      if (/Watch$|KeepAlive$|Observe$/.test(rpc) && !answer["created"]) return;
    }
  };
  const failure = await failureOf(read());
  if (methodOf(rpc).responseStream) call.close();
  return { answers, failure };
}

/** A watch is refused in an answer, with the code by its name. */
function watchFailure(reason: string): Failure {
  const [, name = "", text] = /^rpc error: code = (\w+) desc = (.*)$/.exec(reason) ?? [];
  return new Failure({ InvalidArgument: 3, PermissionDenied: 7, Unauthenticated: 16 }[name], text ?? reason);
}

function textsIn(value: unknown): string[] {
  if (typeof value === "string") return [value, Buffer.from(value, "base64").toString("latin1")];
  return typeof value === "object" && value !== null ? Object.values(value).flatMap(textsIn) : [];
}

/** The keys whose name or value stands anywhere in it. */
function keysIn(outcome: unknown): string[] {
  const text = textsIn(outcome).join("\n");
  return keys.filter((key) => text.includes(key) || text.includes(secretOf(key)));
}

async function check(door: Door, rpc: string, asked: Case, caller: string): Promise<void> {
  const what = `${caller}: ${JSON.stringify(asked.request)}`;
  const outcome = await outcomeOf(door, rpc, asked.request, caller);
  const told = keysIn(outcome);
  assert.deepEqual(
    told.filter((key) => !may(caller, "READ", [key])),
    [],
    `leaked to ${what}`,
  );
  const refusal = refusalFor(caller, asked);
  if (refusal === undefined && asked.fails !== undefined) assert.match(outcome.failure ?? "", asked.fails);
  else assert.equal(outcome.failure, refusal, `${what}: ${outcome.failure}, not ${refusal}`);
  if (refusal !== undefined)
    assert.ok(told.length === 0 && outcome.answers.every((each) => each["canceled"]));
  else if (asked.tells) assert.notDeepEqual(told, [], `nothing was told to ${what}`);
}

/** Advisories that are about one RPC. */
const advisories: Readonly<Record<string, string>> = {
  "KV/Txn": " (CVE-2026-44283, GHSA-x35m-3gp4-4fh5, CVE-2026-33343, GHSA-rfx7-8w68-q57q)",
  "Lease/LeaseTimeToLive": " (CVE-2023-32082)",
};

describe("Who may call what, once authentication is on (CVE-2026-33413, GHSA-q8m4-xhhv-38mg)", () => {
  before(async function () {
    this.timeout(60_000);
    await world.start({ "max-learners": 2 });
    for (const [user, grants] of Object.entries(grantsOf)) await world.addUser(user, grants);
    await signAllIn();
    await restoreUsers();
    await restoreKeys();
    await restoreMembers();
  });
  after(() => world.end());

  it("is written down for every RPC of proto/, and for all that the gateway has", () => {
    assert.deepEqual(Object.keys(casesOf).toSorted(), [...published.keys()].toSorted());
    assert.deepEqual(
      new Set(Object.keys(routes).map((rpc) => methodOf(rpc).path)),
      new Set(Object.values(httpRoutes).map(([path]) => path)),
    );
  });

  for (const [rpc, cases] of Object.entries(casesOf))
    for (const name of rpc in routes ? doorNames : (["gRPC"] as const))
      it(`${rpc} over ${name} does and tells what each caller is granted, and no more${advisories[rpc] ?? ""}`, async () => {
        const door = world.doors[name];
        for (const at of cases(facts).keys()) {
          const asked = (): Case => cases(facts)[at] as Case;
          const refused = callers.filter((caller) => refusalFor(caller, asked()) !== undefined);
          const before = await state();
          await Promise.all(refused.map((caller) => check(door, rpc, asked(), caller)));
          assert.deepEqual(await state(), before, "what was refused has changed nothing");
          const admitted = callers.filter((caller) => !refused.includes(caller));
          if (changesNothing(rpc))
            await Promise.all(admitted.map((caller) => check(door, rpc, asked(), caller)));
          else
            for (const caller of admitted) {
              await check(door, rpc, asked(), caller);
              await restoreAfter(rpc);
            }
        }
      });

  it("is the same whichever header carries the token (etcd PR 21935)", async () => {
    const carriers = [
      ["gRPC", "token", ""],
      ["gRPC", "authorization", "Bearer "],
      ["the gateway", "authorization", "Bearer "],
      ["the gateway", "grpc-metadata-token", ""],
    ] as const;
    for (const [door, header, scheme] of carriers)
      for (const [caller, refusal] of Object.entries({
        single: undefined,
        outside: DENIED,
        forged: BAD_TOKEN,
      })) {
        const headers = { [header]: `${scheme}${headersOf.get(caller)?.["authorization"]}` };
        assert.equal(await failureOf(world.doors[door].ask("KV/Range", spanOf("a/key"), headers)), refusal);
      }
  });

  it("is nothing for a user without a password who gives one, or none (etcd PR 11418)", async () => {
    for (const door of Object.values(world.doors)) {
      const user = { name: "new", password: "given", options: { no_password: true } };
      await door.ask("Auth/UserAdd", user, world.rootHeaders);
      for (const password of ["", "given"])
        await assert.rejects(door.ask("Auth/Authenticate", { name: "new", password }), /no password user/);
      await restoreUsers();
    }
  });

  it("is not got around by another spelling of the method's path (CVE-2026-33186, GHSA-hrxh-6v49-42gf)", async () => {
    const { path } = methodOf("Auth/UserList");
    const ask = (spelled: string) => world.doors.gRPC.ask("Auth/UserList", {}, { ":path": spelled });
    assert.equal(await failureOf(ask(path)), NO_USER);
    const escaped = path.replace("U", "%55");
    for (const other of [
      path.slice(1),
      `/${path}`,
      `${path}/`,
      `${path}?a`,
      `/.${path}`,
      escaped,
      path.toLowerCase(),
    ])
      await assert.rejects(
        ask(other),
        /^Error: (12 |3 etcdserver: user name is empty)|NGHTTP2_PROTOCOL_ERROR/,
        other,
      );
  });
});
