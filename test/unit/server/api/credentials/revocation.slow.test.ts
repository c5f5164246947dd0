import assert from "node:assert/strict";
import { once } from "node:events";
import { startCluster, type TestCluster } from "../../../../../src/testing/index.ts";
import { until } from "../../../../support/harness/polling.ts";
import { type ApiClient, base64, GatewayApiClient, GrpcApiClient, type Headers } from "../api-clients.ts";
import { BAD_TOKEN, spanOf } from "../auth-fixture.ts";

describe("Revoking a token through another member", function () {
  this.timeout(60_000);
  let cluster: TestCluster;
  let address: string;
  let grpc: ApiClient;
  let gateway: ApiClient;
  let kept: Headers;
  let revoked: Headers;

  const hostOf = (member: number): string => cluster.endpoints[member]!.replace("http://", "");
  const tokenUrl = (): string => `http://${hostOf(1)}/v1/auth/token`;
  async function logIn(): Promise<Headers> {
    const response = await fetch(tokenUrl(), { method: "POST", body: '{"name":"root","password":"pw"}' });
    return { authorization: `Bearer ${JSON.parse(await response.text()).token}` };
  }
  async function signOut(): Promise<void> {
    assert.equal((await fetch(tokenUrl(), { method: "DELETE", headers: revoked })).status, 204);
  }
  const put = (key: string, value = "") =>
    grpc.invoke("KV/Put", { key: base64(key), value: base64(value) }, kept);
  const grantLease = async (): Promise<string> =>
    (await grpc.invoke("Lease/LeaseGrant", { TTL: 600 }, kept)).ID;

  before(async () => {
    cluster = await startCluster({
      members: 3,
      flags: { "heartbeat-interval": 100, "election-timeout": 1_000 },
    });
    address = hostOf(0);
    [grpc, gateway] = [new GrpcApiClient(address), new GatewayApiClient(address)];
    await grpc.invoke("Auth/UserAdd", { name: "root", password: "pw" });
    await grpc.invoke("Auth/UserGrantRole", { user: "root", role: "root" });
    await grpc.invoke("Auth/AuthEnable", {});
    kept = await logIn();
  });
  beforeEach(async () => {
    revoked = await logIn();
  });
  after(async () => {
    grpc?.close();
    gateway?.close();
    await cluster?.close();
  });

  for (const [transport, client] of [
    ["gRPC", () => grpc],
    ["the gateway", () => gateway],
  ] as const) {
    it(`ends its idle streams over ${transport}, and none of another token`, async () => {
      await put("vote/1");
      const watch = { create_request: spanOf("secret") };
      const other = client().open("Watch/Watch", watch, kept);
      const calls = [
        client().open("Watch/Watch", watch, revoked),
        client().open("Lease/LeaseKeepAlive", { ID: await grantLease() }, revoked),
        client().open("Election/Observe", { name: base64("vote") }, revoked),
      ];
      for (const { responses } of [other, ...calls]) await responses.next();
      await signOut();
      await put("secret");
      for (const { responses } of calls) await assert.rejects(responses.next(), { message: BAD_TOKEN });
      assert.equal((await other.responses.next()).value?.events.length, 1);
      other.close();
    });

    for (const rpc of ["Lock/Lock", "Election/Campaign"])
      it(`takes its waiting ${rpc} call over ${transport} out of the queue`, async () => {
        const name = `${transport} ${rpc}`;
        const acquire = async (headers: Headers) =>
          client().invoke(rpc, { name: base64(name), lease: await grantLease() }, headers);
        const hasLength = (count: string) => async () =>
          (await grpc.invoke("KV/Range", spanOf(`${name}/`, `${name}0`), kept)).count === count;
        await acquire(kept);
        const ended = assert.rejects(acquire(revoked), { message: BAD_TOKEN });
        await until(hasLength("2"));
        await signOut();
        await ended;
        await until(hasLength("1"));
      });
  }

  it("ends its watch over a WebSocket", async () => {
    const socket = new WebSocket(`ws://${address}/v3/watch`, revoked.authorization!.split(" "));
    await once(socket, "open");
    socket.send(JSON.stringify({ create_request: spanOf("secret") }));
    await once(socket, "message");
    const ended = Promise.all([once(socket, "message"), once(socket, "close")]);
    await signOut();
    await put("secret");
    const [[{ data }]] = await ended;
    assert.match(data, /invalid auth token/);
  });

  it("ends its event stream before a later write", async () => {
    const response = await fetch(`http://${address}/v1/watch/secret`, { headers: revoked });
    await signOut();
    await put("secret");
    const text = await response.text();
    assert.match(text, /event: ready.*unauthenticated/s);
    assert.doesNotMatch(text, /event: put/);
  });

  it("ends its snapshot stream", async () => {
    // The snapshot must exceed what flow control lets the member send unread.
    for (let at = 0; at < 2; at++) await put(`large/${at}`, "x".repeat(1_000_000));
    const { responses } = grpc.open("Maintenance/Snapshot", {}, revoked);
    await responses.next();
    await signOut();
    await put("secret");
    await assert.rejects(Array.fromAsync(responses), { message: BAD_TOKEN });
  });
});
