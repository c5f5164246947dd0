import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { WebSocket } from "ws";
import { connect, type MetaStoreClient } from "../../../../src/client/index.ts";
import { httpRoutes } from "../../../../src/codec/json/api-schema.generated.ts";
import { rpcTable } from "../../../../src/server/api/dispatch/rpc-table.ts";
import { certificate, createCa } from "../../tls/tls-fixture.ts";
import { ServerFixture } from "../server-fixture.ts";

const ca = await createCa("CA");
const served = await certificate("member", { issuer: ca });
const tlsOf = async (name: string) => ({ ...(await certificate(name, { issuer: ca })), ca: ca.cert });
const users = { admin: await tlsOf("admin"), webapp: await tlsOf("webapp") };
type User = keyof typeof users;
const denied = { etcdCode: "permissionDenied" };

describe("A member with --initial-admin in a cluster without authentication", () => {
  let fixture: ServerFixture;
  let origin: string;
  let admin: MetaStoreClient;
  let webapp: MetaStoreClient;

  async function send(user: User, path: string, body?: string): Promise<[number | undefined, string]> {
    const method = body === undefined ? "GET" : "POST";
    const call = request(origin + path, { ...users[user], method, agent: false }).end(body);
    const [response] = (await once(call, "response")) as [IncomingMessage];
    return [response.statusCode, await text(response)];
  }

  async function enableAuthentication(): Promise<void> {
    for (const name of ["root", "admin"]) {
      await admin.auth.userAdd(name, undefined);
      await admin.auth.userGrantRole(name, "root");
    }
    await admin.auth.userAdd("webapp", undefined);
    await admin.auth.userGrantRole("webapp", "root");
    await admin.auth.enable();
  }

  beforeEach(async () => {
    fixture = new ServerFixture();
    const open = await fixture.start();
    await fixture.connect(open).put("password", "hunter2");
    await open.close();
    const file = (name: string, pem: string): string => {
      writeFileSync(join(fixture.folder, name), pem);
      return join(fixture.folder, name);
    };
    const server = await fixture.start({
      "listen-client-urls": "https://127.0.0.1:0",
      "cert-file": file("member.pem", served.cert),
      "key-file": file("member.key", served.key),
      "trusted-ca-file": file("ca.pem", ca.cert),
      "client-cert-auth": true,
      "gateway-cert-auth": true,
      "initial-admin": "admin",
    });
    origin = `https://${server.addresses.client[0]}`;
    admin = connect({ endpoints: origin, tls: users.admin });
    webapp = connect({ endpoints: origin, tls: users.webapp });
  });

  afterEach(async () => {
    admin.destroy();
    webapp.destroy();
    await fixture.end();
  });

  it("serves only the administrator, over gRPC and REST", async () => {
    await assert.rejects(webapp.get("password"), denied);
    await assert.rejects(webapp.auth.userAdd("webapp", undefined), denied);
    assert.equal((await send("webapp", "/v1/keys/password"))[0], 403);
    assert.equal((await admin.get("password"))?.value.toString(), "hunter2");
    assert.deepEqual(await send("admin", "/v1/keys/password"), [200, "hunter2"]);
  });

  it("rejects another client's call of every RPC of the JSON gateway that needs credentials", async () => {
    const guarded = rpcTable.filter(({ access }) => access !== "anyone").map(({ path }) => path as string);
    const urls = Object.entries(httpRoutes).flatMap(([url, route]) =>
      guarded.includes(route![0]) ? [url] : [],
    );
    assert.ok(urls.includes("/v3/watch") && urls.includes("/v3/maintenance/snapshot"));
    for (const url of urls) {
      const body = url.endsWith("/alarm") ? '{"action":"ACTIVATE","alarm":"NOSPACE"}' : "{}";
      assert.match((await send("webapp", url, body))[1], /etcdserver: permission denied/, url);
    }
  });

  it("passes the health checks of any client, including the list of alarms that etcdctl reads", async () => {
    for (const path of ["/health", "/livez", "/readyz"])
      assert.equal((await send("webapp", path))[0], 200, path);
    assert.equal((await send("webapp", "/v3/maintenance/alarm", "{}"))[0], 200);
  });

  it("keeps the administrator's access if it enables authentication without a user of its own", async () => {
    await admin.auth.userAdd("root", undefined);
    await admin.auth.userGrantRole("root", "root");
    await admin.auth.enable();
    assert.deepEqual(await admin.auth.userGet("admin"), ["root"]);
  });

  it("serves other users once the administrator has enabled authentication, and ends their watches if it is disabled again", async () => {
    await enableAuthentication();
    assert.equal((await webapp.get("password"))?.value.toString(), "hunter2");
    const socket = new WebSocket(`${origin}/v3/watch`, users.webapp);
    const messages: string[] = [];
    socket.on("message", (message) => messages.push(String(message)));
    const closed = once(socket, "close");
    await once(socket, "open");
    socket.send(JSON.stringify({ create_request: { key: btoa("password") } }));
    await once(socket, "message");
    assert.match(messages.join(), /"created":true/);
    await admin.auth.disable();
    await admin.put("password", "changed");
    await closed;
    assert.doesNotMatch(messages.join(), /"events"/);
    await assert.rejects(webapp.get("password"), denied);
  });
});
