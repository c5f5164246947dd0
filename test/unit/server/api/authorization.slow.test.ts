import assert from "node:assert/strict";
import { httpRoutes } from "../../../../src/codec/index.ts";
import {
  type ApiClient,
  base64,
  Failure,
  type Headers,
  type Json,
  methodOf,
  published,
  routes,
} from "./api-clients.ts";
import { AuthFixture, BAD_TOKEN, clientNames, DENIED, failureOf, NO_USER, spanOf } from "./auth-fixture.ts";
import {
  type Case,
  type ClusterState,
  callers,
  casesOf,
  expectedRejection,
  grantsOf,
  keys,
  leaseOfKey,
  may,
  type RestCase,
  restCasesOf,
  secretOf,
} from "./authorization-oracle.ts";

const fixture = new AuthFixture();
const everything = spanOf("\0", "\0");
const headersOf = new Map<string, Headers>();
const cluster: { -readonly [Name in keyof ClusterState]: string } = {
  revision: "",
  memberId: "",
  learnerId: "",
  freeUrl: "",
};

/** Returns a token that was issued an hour ago and has not been used since. */
async function expiredToken(): Promise<Headers> {
  const { now } = Date;
  Date.now = () => now() - 3_600_000;
  try {
    return await fixture.authenticate("root");
  } finally {
    Date.now = now;
  }
}

/** Returns a root token that the server has cached and that the RPC `change` has then invalidated. */
async function outdatedToken(change: string): Promise<Headers> {
  await failureOf(fixture.root("Auth/UserDelete", { name: change }));
  await fixture.addUser(change, []);
  await fixture.root("Auth/UserGrantRole", { user: change, role: "root" });
  const headers = await fixture.authenticate(change);
  await fixture.clients.gRPC.invoke(`Auth/${change}`, { name: change, password: "other" }, headers);
  return headers;
}

/** Returns a token of the REST API. Unlike one of gRPC, it differs from the user's other tokens of the same second. */
async function signIn(name: string): Promise<Headers> {
  const response = await fetch(`http://${fixture.address}/v1/auth/token`, {
    method: "POST",
    body: JSON.stringify({ name, password: name }),
  });
  return { authorization: (await response.json()).token };
}

async function authenticateAll(): Promise<void> {
  for (const user of [...Object.keys(grantsOf), "root"])
    headersOf.set(user, await fixture.authenticate(user));
  const userToken = headersOf.get("unprivileged")?.["authorization"] ?? "";
  const root = Buffer.from("root").toString("base64url");
  headersOf
    .set("anonymous", {})
    .set("made up", { authorization: "abcdefghijklmnop.7" })
    .set("forged", { authorization: userToken.replace(/^[^.]*/, root) })
    .set("expired", await expiredToken())
    .set("of an earlier password", await outdatedToken("UserChangePassword"))
    .set("of a removed user", await outdatedToken("UserDelete"));
}

async function restoreKeys(): Promise<void> {
  const { leases = [] } = await fixture.root("Lease/LeaseLeases");
  const [wanted, there] = [["1", "2", "3", "4"], leases.map(({ ID }: Json) => ID) as string[]];
  await Promise.all([
    fixture.root("KV/DeleteRange", everything),
    ...there.filter((ID) => !wanted.includes(ID)).map((ID) => fixture.root("Lease/LeaseRevoke", { ID })),
    ...wanted
      .filter((ID) => !there.includes(ID))
      .map((ID) => fixture.root("Lease/LeaseGrant", { ID, TTL: 600 })),
  ]);
  const success = keys.map((key) => ({
    request_put: { key: base64(key), value: base64(secretOf(key)), lease: leaseOfKey[key] },
  }));
  cluster.revision = (await fixture.root("KV/Txn", { success }))["header"].revision;
}

async function restoreUsers(): Promise<void> {
  if ((await fixture.root("Auth/AuthStatus"))["enabled"] !== true) {
    await fixture.enable();
    await authenticateAll();
  }
  for (const name of ["new", "spare"]) await failureOf(fixture.root("Auth/UserDelete", { name }));
  for (const role of ["new", "spare0"]) await failureOf(fixture.root("Auth/RoleDelete", { role }));
  await fixture.addUser("spare", [["READ", "z"]]);
}

let learners = 10;

async function restoreMembers(): Promise<void> {
  const { header, members } = await fixture.root("Cluster/MemberList");
  cluster.memberId = header.member_id;
  for (const { ID, isLearner } of members) if (isLearner) await fixture.root("Cluster/MemberRemove", { ID });
  // Use a new URL each time, because a member id is derived from the URL and the current second, and ids
  // cannot be reused.
  const learner = { peerURLs: [`http://127.0.0.1:${++learners}`], isLearner: true };
  cluster.learnerId = (await fixture.root("Cluster/MemberAdd", learner))["member"].ID;
  cluster.freeUrl = `http://127.0.0.1:${++learners}`;
}

const changesNothing = (rpc: string): boolean =>
  methodOf(rpc).responseStream ||
  /\/Range$|PastRange$|Ranges$|Changes$|Get$|List$|Status$|Authenticate$|Check$|TimeToLive$|Leases$|\/Leader$/.test(
    rpc,
  );

/** Undoes the effects of an authorized call. */
async function restoreAfter(rpc: string): Promise<void> {
  if (rpc.startsWith("Auth/")) await restoreUsers();
  else if (rpc.startsWith("Cluster/")) await restoreMembers();
  else if (rpc.startsWith("Maintenance/"))
    await fixture.root("Maintenance/Alarm", {
      action: "DEACTIVATE",
      memberID: cluster.memberId,
      alarm: "NOSPACE",
    });
  else await restoreKeys();
}

/**
 * Returns all state that calls can change. Revisions only increase, so a change that was reverted is still
 * visible.
 */
function state(): Promise<unknown> {
  const before = { ...everything, revision: Number(cluster.revision) - 1 };
  return Promise.all([
    fixture.root("KV/Range", everything),
    failureOf(fixture.root("KV/Range", before)),
    fixture.root("Lease/LeaseLeases").then(({ leases }) => leases.map(({ ID }: Json) => ID).toSorted()),
    fixture.root("Auth/AuthStatus"),
    fixture.root("Cluster/MemberList"),
    fixture.root("Maintenance/Alarm"),
  ]);
}

/**
 * Makes a call and collects its responses. An endless stream is read until its first response with content.
 */
async function outcomeOf(client: ApiClient, rpc: string, request: Json, caller: string) {
  const call = client.open(rpc, request, headersOf.get(caller) as Headers);
  const responses: Json[] = [];
  const read = async (): Promise<void> => {
    for await (const response of call.responses) {
      responses.push(response);
      if (response["canceled"]) throw watchFailure(response["cancel_reason"]);
      if (/Watch$|KeepAlive$|Observe$/.test(rpc) && !response["created"]) return;
    }
  };
  const failure = await failureOf(read());
  if (methodOf(rpc).responseStream) call.close();
  return { responses, failure };
}

/** Converts a watch's cancel reason, which names the status code, to a Failure. */
function watchFailure(reason: string): Failure {
  const [, name = "", text] = /^rpc error: code = (\w+) desc = (.*)$/.exec(reason) ?? [];
  return new Failure({ InvalidArgument: 3, PermissionDenied: 7, Unauthenticated: 16 }[name], text ?? reason);
}

function textsIn(value: unknown): string[] {
  if (typeof value === "string") return [value, Buffer.from(value, "base64").toString("latin1")];
  return typeof value === "object" && value !== null ? Object.values(value).flatMap(textsIn) : [];
}

/** Returns the keys whose name or value appears anywhere in the outcome. */
function keysIn(outcome: unknown): string[] {
  const text = textsIn(outcome).join("\n");
  return keys.filter((key) => text.includes(key) || text.includes(secretOf(key)));
}

async function check(client: ApiClient, rpc: string, testCase: Case, caller: string): Promise<void> {
  const what = `${caller}: ${JSON.stringify(testCase.request)}`;
  const outcome = await outcomeOf(client, rpc, testCase.request, caller);
  const revealed = keysIn(outcome);
  assert.deepEqual(
    revealed.filter((key) => !may(caller, "READ", [key])),
    [],
    `leaked to ${what}`,
  );
  const rejection = expectedRejection(caller, testCase);
  if (rejection === undefined && testCase.fails !== undefined)
    assert.match(outcome.failure ?? "", testCase.fails);
  else assert.equal(outcome.failure, rejection, `${what}: ${outcome.failure}, not ${rejection}`);
  if (rejection !== undefined)
    assert.ok(revealed.length === 0 && outcome.responses.every((each) => each["canceled"]));
  else if (testCase.returnsData) assert.notDeepEqual(revealed, [], `no key or value was returned to ${what}`);
}

/** Returns the body of a response. Of an event stream, it returns the beginning, up to the first data if any is expected. */
async function bodyOf(response: Response, { returnsData }: RestCase): Promise<string> {
  let text = "";
  for await (const chunk of response.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk;
    if (text.includes("event: ready") && (!returnsData || text.includes("event: put"))) break;
  }
  return text;
}

async function checkRest(method: string, testCase: RestCase, caller: string): Promise<void> {
  const what = `${caller}: ${testCase.target} ${JSON.stringify(testCase.request)}`;
  const token = headersOf.get(caller)?.["authorization"];
  const response = await fetch(`http://${fixture.address}/v1/${testCase.target}`, {
    method,
    headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
    body: method === "POST" || method === "PUT" ? JSON.stringify(testCase.request) : null,
  });
  const text = await bodyOf(response, testCase);
  const revealed = keysIn(text);
  const leaked = revealed.filter((key) => !may(caller, "READ", [key]));
  assert.deepEqual(leaked, [], `leaked to ${what}`);
  const failure = response.ok ? undefined : `${response.status} ${JSON.parse(text).code}`;
  const rejection = expectedRejection(caller, testCase);
  if (rejection !== undefined)
    assert.equal(failure, rejection === DENIED ? "403 permission-denied" : "401 unauthenticated", what);
  else if (testCase.fails !== undefined) assert.match(failure ?? "", testCase.fails, what);
  else assert.equal(failure, undefined, what);
  if (rejection === undefined && testCase.returnsData)
    assert.notDeepEqual(revealed, [], `no key or value was returned to ${what}`);
}

/** Security advisories that concern a single RPC. */
const advisories: Readonly<Record<string, string>> = {
  "KV/Txn": " (CVE-2026-44283, GHSA-x35m-3gp4-4fh5, CVE-2026-33343, GHSA-rfx7-8w68-q57q)",
  "Lease/LeaseTimeToLive": " (CVE-2023-32082)",
};

describe("Authorization of every RPC (CVE-2026-33413, GHSA-q8m4-xhhv-38mg)", () => {
  before(async function () {
    this.timeout(60_000);
    await fixture.start({ "max-learners": 2 });
    for (const [user, grants] of Object.entries(grantsOf)) await fixture.addUser(user, grants);
    await authenticateAll();
    await restoreUsers();
    await restoreKeys();
    await restoreMembers();
  });
  after(() => fixture.end());

  it("has test cases for every RPC in proto/ and every gateway route", () => {
    assert.deepEqual(Object.keys(casesOf).toSorted(), [...published.keys()].toSorted());
    assert.deepEqual(
      new Set(Object.keys(routes).map((rpc) => methodOf(rpc).path)),
      new Set(Object.values(httpRoutes).map(([path]) => path)),
    );
  });

  for (const [rpc, cases] of Object.entries(casesOf))
    for (const name of rpc in routes ? clientNames : (["gRPC"] as const))
      it(`${rpc}, called over ${name}, lets each user read and change only what that user is permitted to${advisories[rpc] ?? ""}`, async () => {
        const client = fixture.clients[name];
        for (const at of cases(cluster).keys()) {
          const testCase = (): Case => cases(cluster)[at] as Case;
          const rejected = callers.filter((caller) => expectedRejection(caller, testCase()) !== undefined);
          const before = await state();
          await Promise.all(rejected.map((caller) => check(client, rpc, testCase(), caller)));
          assert.deepEqual(await state(), before, "a rejected call changed the state");
          const authorized = callers.filter((caller) => !rejected.includes(caller));
          if (changesNothing(rpc))
            await Promise.all(authorized.map((caller) => check(client, rpc, testCase(), caller)));
          else
            for (const caller of authorized) {
              await check(client, rpc, testCase(), caller);
              await restoreAfter(rpc);
            }
        }
      });

  for (const [route, cases] of Object.entries(restCasesOf))
    it(`${route} lets each user read and change only what that user is permitted to`, async () => {
      const [method = ""] = route.split(" ");
      for (const at of cases(cluster).keys()) {
        const testCase = (): RestCase => cases(cluster)[at] as RestCase;
        const rejected = callers.filter((caller) => expectedRejection(caller, testCase()) !== undefined);
        const before = await state();
        await Promise.all(rejected.map((caller) => checkRest(method, testCase(), caller)));
        assert.deepEqual(await state(), before, "a rejected request changed the state");
        for (const caller of callers.filter((each) => !rejected.includes(each))) {
          const headers = headersOf.get(caller)!;
          if (route === "DELETE /v1/auth/token") headersOf.set(caller, await signIn(caller));
          await checkRest(method, testCase(), caller);
          headersOf.set(caller, headers);
          if (method !== "GET") await (route.includes("/members") ? restoreMembers() : restoreKeys());
        }
      }
    });

  it("lists over REST the leases whose keys a user may read, and one without keys only if none is hidden", async () => {
    const expected = {
      unprivileged: "",
      partly: "1",
      inside: "12",
      outside: "3",
      reader: "1234",
      root: "1234",
    };
    for (const [caller, ids] of Object.entries(expected)) {
      const response = await fetch(`http://${fixture.address}/v1/leases?keys`, {
        headers: { authorization: `Bearer ${headersOf.get(caller)?.["authorization"]}` },
      });
      const { leases, count } = (await response.json()) as Json;
      assert.deepEqual([leases.map(({ id }: Json) => id).join(""), count], [ids, ids.length], caller);
    }
  });

  it("names the root role in the hint of a REST error only if the request requires that role", async () => {
    const hintOf = async (target: string) => {
      const response = await fetch(`http://${fixture.address}/v1/${target}`, {
        method: "DELETE",
        headers: { authorization: `Bearer ${headersOf.get("unprivileged")?.["authorization"]}` },
      });
      return ((await response.json()) as Json)["hint"];
    };
    assert.match(await hintOf("members/5"), /root role/);
    assert.doesNotMatch(await hintOf("keys/a/key"), /root|member/);
  });

  it("gives the same result whether the token is in a token header or an authorization header (etcd PR 21935)", async () => {
    const carriers = [
      ["gRPC", "token", ""],
      ["gRPC", "authorization", "Bearer "],
      ["the gateway", "authorization", "Bearer "],
      ["the gateway", "grpc-metadata-token", ""],
    ] as const;
    for (const [client, header, scheme] of carriers)
      for (const [caller, rejection] of Object.entries({
        single: undefined,
        outside: DENIED,
        forged: BAD_TOKEN,
      })) {
        const headers = { [header]: `${scheme}${headersOf.get(caller)?.["authorization"]}` };
        assert.equal(
          await failureOf(fixture.clients[client].invoke("KV/Range", spanOf("a/key"), headers)),
          rejection,
        );
      }
  });

  it("rejects any login of a user that was created with no_password (etcd PR 11418)", async () => {
    for (const client of Object.values(fixture.clients)) {
      const user = { name: "new", password: "given", options: { no_password: true } };
      await client.invoke("Auth/UserAdd", user, fixture.rootHeaders);
      for (const password of ["", "given"])
        await assert.rejects(
          client.invoke("Auth/Authenticate", { name: "new", password }),
          /no password user/,
        );
      await restoreUsers();
    }
  });

  it("cannot be bypassed with a variant spelling of the method path (CVE-2026-33186, GHSA-hrxh-6v49-42gf)", async () => {
    const { path } = methodOf("Auth/UserList");
    const callPath = (spelled: string) =>
      fixture.clients.gRPC.invoke("Auth/UserList", {}, { ":path": spelled });
    assert.equal(await failureOf(callPath(path)), NO_USER);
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
        callPath(other),
        /^Error: (12 |3 etcdserver: user name is empty)|NGHTTP2_PROTOCOL_ERROR/,
        other,
      );
  });
});
