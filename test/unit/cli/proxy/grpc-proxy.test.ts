import assert from "node:assert/strict";
import { once } from "node:events";
import { type ClientHttp2Session, connect, createSecureServer } from "node:http2";
import { GrpcProxy } from "../../../../src/cli/proxy/grpc-proxy.ts";
import { ProxyUpstream } from "../../../../src/cli/proxy/proxy-upstream.ts";
import { parseEndpoints } from "../../../../src/client/index.ts";
import { silentLogger } from "../../../../src/lib/logger.ts";
import { listenOnLoopback } from "../../../support/harness/ports.ts";
import { caFile, createCa, threeLevels } from "../../tls/tls-fixture.ts";

const { root, intermediate, leaf } = await threeLevels();
const otherCa = await createCa("other");

/** Returns the gRPC status of one call through the proxy. */
async function statusOf(session: ClientHttp2Session): Promise<unknown> {
  const call = session.request({ ":method": "POST", ":path": "/etcdserverpb.KV/Range" }).end().resume();
  const [headers] = await once(call, "response");
  return headers["grpc-status"];
}

describe("GrpcProxy with an intermediate CA as its only trust anchor", () => {
  const versions = { minVersion: "TLSv1.2", maxVersion: "TLSv1.3" } as const;
  const tls = {
    cert: Buffer.from(leaf.cert),
    key: Buffer.from(leaf.key),
    ca: caFile(intermediate),
    ...versions,
  };
  const member = createSecureServer(leaf).on("stream", (call) =>
    call.resume().respond({ "grpc-status": "0" }, { endStream: true }),
  );
  let upstream: ProxyUpstream;
  let proxy: GrpcProxy;
  let client: ClientHttp2Session;

  beforeEach(async () => {
    upstream = new ProxyUpstream(parseEndpoints(`127.0.0.1:${await listenOnLoopback(member)}`), {
      ca: tls.ca,
    });
    proxy = new GrpcProxy({
      log: silentLogger,
      upstream,
      tls,
      concurrentStreamsMax: 100,
      advertisedUrl: undefined,
      checkHealth: async () => undefined,
      warn: assert.fail,
    });
    client = connect(`https://127.0.0.1:${await proxy.listen("127.0.0.1", 0)}`, { ...leaf, ca: root.cert });
    client.on("error", () => {});
    assert.equal(await statusOf(client), "0");
  });
  afterEach(() => {
    client.destroy();
    proxy.close();
    member.close();
  });

  it("disconnects a client after a CA file reload only if the client's certificate is no longer trusted", async () => {
    await proxy.setTls({ ...tls, ca: caFile(otherCa, intermediate) });
    assert.equal(await statusOf(client), "0");
    const closed = new Promise((resolve) => client.once("close", resolve));
    await proxy.setTls({ ...tls, ca: caFile(otherCa) });
    await closed;
  });

  it("disconnects from a member after a CA file reload only if the member's certificate is no longer trusted", async () => {
    await upstream.setTls({ ca: caFile(otherCa, intermediate) });
    assert.equal(await statusOf(client), "0");
    await upstream.setTls({ ca: caFile(otherCa) });
    assert.equal(await statusOf(client), "14");
  });
});
