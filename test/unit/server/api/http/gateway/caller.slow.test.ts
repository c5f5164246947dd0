import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { request } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { WebSocket } from "ws";
import { certificate, createCa } from "../../../../tls/tls-fixture.ts";
import { ServerFixture } from "../../../server-fixture.ts";

type Headers = Record<string, string>;

const ca = await createCa("CA");
const served = await certificate("member", { issuer: ca });
const tls = { ...(await certificate("root", { issuer: ca })), ca: ca.cert };
const range = '{"key":"YQ=="}';
const crossOrigin: Headers[] = [
  { origin: "https://other.example" },
  { origin: "https://127.0.0.1:1" },
  { origin: "null" },
  { "sec-fetch-site": "cross-site" },
  { "sec-fetch-site": "same-site" },
];

for (const isEnabled of [false, true]) {
  describe(`The user of a JSON gateway request with --gateway-cert-auth=${isEnabled}`, () => {
    const fixture = new ServerFixture();
    let origin: string;

    async function post(path: string, body: string, headers: Headers = {}): Promise<string> {
      const call = request(`${origin}/v3/${path}`, { ...tls, method: "POST", headers, agent: false }).end(
        body,
      );
      const [response] = (await once(call, "response")) as [IncomingMessage];
      return await text(response);
    }

    async function postHttp2(headers: Headers): Promise<string> {
      const session = connectHttp2(origin, tls);
      const call = session.request({ ":method": "POST", ":path": "/v3/kv/range", ...headers });
      return await text(call.end(range)).finally(() => session.close());
    }

    /** Creates a watcher over WebSocket. Returns the reason for its rejection, or "created". */
    async function watch(headers: Headers, protocols: string[] = []): Promise<string> {
      const socket = new WebSocket(`${origin}/v3/watch`, protocols, { ...tls, headers });
      await once(socket, "open");
      assert.equal(socket.protocol, protocols[0] ?? "");
      socket.send(`{"create_request":${range}}`);
      const [message] = await once(socket, "message");
      socket.terminate();
      return JSON.parse(String(message)).result.cancel_reason ?? "created";
    }

    before(async () => {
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
        "gateway-cert-auth": isEnabled,
        cors: "*",
        "bcrypt-cost": "4",
      });
      origin = `https://${server.addresses.client[0]}`;
      await post("auth/user/add", '{"name":"root","password":"secret"}');
      await post("auth/user/grant", '{"user":"root","role":"root"}');
      assert.match(await post("auth/enable", "{}"), /"header"/);
    });
    after(() => fixture.end());

    if (!isEnabled) {
      it("is never the certificate's common name, and the request is rejected as in etcd", async () => {
        assert.match(await post("kv/range", range), /^CommonName of client/);
        await assert.rejects(watch({}), /400/);
      });
      return;
    }

    it("is the certificate's common name over HTTP/1.1, HTTP/2 and WebSocket", async () => {
      for (const headers of [{}, { origin, "sec-fetch-site": "same-origin" }] as Headers[]) {
        assert.match(await post("kv/range", range, headers), /"header"/);
        assert.match(await postHttp2(headers), /"header"/);
        assert.equal(await watch(headers), "created");
      }
    });

    it("is not the certificate's common name if a browser sends the request for another origin", async () => {
      for (const headers of crossOrigin) {
        assert.match(await post("kv/range", range, headers), /user name is empty/);
        assert.match(await postHttp2(headers), /user name is empty/);
        assert.match(await watch(headers), /user name is empty/);
      }
    });

    it("comes from a WebSocket's token, but from a cookie only for the member's own origin", async () => {
      const { token } = JSON.parse(await post("auth/authenticate", '{"name":"root","password":"secret"}'));
      const other = { origin: "https://other.example" };
      assert.equal(await watch(other, ["Bearer", token]), "created");
      assert.equal(await watch({ ...other, authorization: token }), "created");
      assert.match(await watch({ ...other, cookie: `token=${token}` }), /user name is empty/);
      assert.match(await watch({ origin, cookie: "a=b; token=wrong" }), /invalid auth token/);
      assert.match(await watch({}, ["Bearer", "wrong"]), /invalid auth token/);
    });
  });
}
