import assert from "node:assert/strict";
import { once } from "node:events";
import { readdirSync, rmSync } from "node:fs";
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect as connectHttp2,
  constants,
  createServer,
  type OutgoingHttpHeaders,
} from "node:http2";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { freePort, listenOnLoopback } from "../../support/harness/ports.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";
import { buildCli } from "../support/cli-build.ts";
import {
  cleanUp,
  metastore,
  startCli,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

describe("metastore grpc-proxy", function () {
  this.timeout(60_000);
  const clients: MetaStoreClient[] = [];
  let server: TestServer;
  let address: string;

  async function startProxy(...flags: readonly string[]): Promise<string> {
    const at = `127.0.0.1:${await freePort()}`;
    await (await startCli(["grpc-proxy", "start", "--listen-addr", at, ...flags])).prints(
      "started gRPC proxy",
    );
    return at;
  }

  const through = (endpoints: string): MetaStoreClient => {
    const client = connect({ endpoints });
    clients.push(client);
    return client;
  };

  before(async () => {
    server = await startTestServer();
    address = await startProxy("--endpoints", server.endpoint);
  });

  after(() => {
    for (const client of clients) client.destroy();
    cleanUp();
  });

  it("forwards the note of a write and the request for its stamp", async () => {
    const client = through(address);
    const { revision } = await client.put("noted", "", { note: "café 100 %" });
    assert.equal((await client.stamps([{ key: "noted", revision }]))[0]?.note, "café 100 %");
  });

  it("forwards reads, large writes, watches, leases and errors", async () => {
    const client = through(address);
    const { id } = await client.leases.grant(60);
    const watcher = client.watch("a");
    await watcher.created;
    const large = "x".repeat(1_000_000);
    for (const value of ["small", large]) await client.kv.put("a", value, { lease: id });
    const seen: string[] = [];
    for await (const { type, kv } of watcher) {
      seen.push(type === "put" ? String(kv.value) : type);
      if (seen.length === 2) await client.leases.revoke(id);
      if (seen.length === 3) break;
    }
    assert.deepEqual(seen, ["small", large, "delete"]);
    await assert.rejects(client.kv.get("a", { revision: 999 }), { code: "OUT_OF_RANGE" });
    const put = await metastore(["put", "b", "-", "--endpoints", address], {
      stdin: Buffer.from([0xff, 0x00]),
    });
    assert.deepEqual([put.exitCode, put.stderr], [0, ""]);
    const get = await metastore(["get", "b", "--raw", "--endpoints", server.endpoint]);
    assert.deepEqual(get.stdout, Buffer.from([0xff, 0x00]));
  });

  it("answers MemberList with the proxy's address instead of the members', unless --advertise-client-url is empty", async () => {
    const urlsBehind = async (at: string): Promise<string[]> => {
      const { members } = await through(at).cluster.memberList();
      return members.flatMap(({ clientUrls }) => clientUrls);
    };
    assert.deepEqual(await urlsBehind(address), [address]);
    const named = await startProxy("--endpoints", server.endpoint, "--advertise-client-url", "");
    assert.deepEqual(await urlsBehind(named), [`http://${server.endpoint}`]);
  });

  it("reports health over HTTP, and fails calls as unavailable if no member is reachable", async () => {
    const health = async (at: string): Promise<unknown[]> => {
      const response = await fetch(`http://${at}/proxy/health`);
      return [response.status, ((await response.json()) as { readonly health: string }).health];
    };
    assert.deepEqual(await health(address), [200, "true"]);
    const lonely = await startProxy("--endpoints", `127.0.0.1:${await freePort()}`, "--timeout", "1s");
    assert.deepEqual(await health(lonely), [503, "false"]);
    const { exitCode } = await metastore(["get", "a", "--endpoints", lonely, "--timeout", "2s"]);
    assert.equal(exitCode, 4);
    await assert.rejects(through(lonely).kv.get("a"), / 127\.0\.0\.1:\d+$/);
  });

  it("fails over to another member when one stops", async () => {
    const second = await startTestServer();
    const both = through(await startProxy("--endpoints", `${second.endpoint},${server.endpoint}`));
    await both.kv.put("where", "second");
    await second.stop();
    await both.kv.put("where", "first");
    assert.equal((await through(server.endpoint).kv.get("where"))?.value.toString(), "first");
  });

  it("keeps serving other clients when one cancels its calls or stops reading responses", async () => {
    const reader = through(address);
    await reader.kv.put("large", "x".repeat(1_000_000));
    const headers = { ":method": "POST", "content-type": "application/grpc", te: "trailers" };
    const call = (session: ClientHttp2Session, path: string): ClientHttp2Stream => {
      const stream = session.request({ ...headers, ":path": `/etcdserverpb.${path}` });
      return stream.on("error", () => {});
    };
    for (let i = 0; i < 100; i++) {
      const session = connectHttp2(`http://${address}`).on("error", () => {});
      const left = call(session, i % 2 === 0 ? "Cluster/MemberList" : "KV/Range");
      left.write(Buffer.alloc(5));
      session.once("connect", () => process.nextTick(() => left.close(constants.NGHTTP2_CANCEL)));
      await delay(5);
      session.destroy();
    }
    const idle = connectHttp2(`http://${address}`, { maxSessionMemory: 1_000 });
    const range = Buffer.concat([Buffer.from([0, 0, 0, 0, 7, 0x0a, 5]), Buffer.from("large")]);
    for (let i = 0; i < 100; i++) call(idle, "KV/Range").pause().end(range);
    await delay(500);
    assert.equal((await reader.kv.get("large"))?.value.length, 1_000_000);
    assert.equal((await through(address).kv.get("large"))?.value.length, 1_000_000);
    idle.destroy();
  });

  it("serves TLS and requires a client certificate signed by the trusted CA", async () => {
    const folder = temporaryFolder();
    await metastore(["cert", "init", "proxy=127.0.0.1", "client", "--dir", folder]);
    const file = (name: string): string => join(folder, name);
    const secured = await startProxy(
      "--endpoints",
      server.endpoint,
      "--trusted-ca-file",
      file("ca.pem"),
      "--cert-file",
      file("proxy.pem"),
      "--key-file",
      file("proxy.key"),
    );
    const trust = ["--endpoints", `https://${secured}`, "--cacert", file("ca.pem")];
    const known = ["--cert", file("client.pem"), "--key", file("client.key")];
    assert.equal((await metastore(["put", "c", "1", ...trust, ...known])).stderr, "");
    assert.equal((await metastore(["put", "c", "1", ...trust])).exitCode, 4);
  });

  it("rejects a --cert certificate that has a common name", async () => {
    const folder = temporaryFolder();
    await metastore(["cert", "init", "root", "--dir", folder]);
    const { exitCode, stderr } = await metastore([
      "grpc-proxy",
      "--cacert",
      join(folder, "ca.pem"),
      "--cert",
      join(folder, "root.pem"),
      "--key",
      join(folder, "root.key"),
    ]);
    assert.equal(exitCode, 2);
    assert.match(stderr, /every client of the proxy would be authenticated as that user/);
  });

  it("refuses to start if its client certificate (--cert) has a common name, even inside a multi-valued subject field", async () => {
    const tls = fileURLToPath(new URL("../../support/fixtures/tls/", import.meta.url));
    const cert = ["--cert", `${tls}hidden-name.cert.pem`, "--key", `${tls}localhost.key.pem`];
    const { exitCode, stderr } = await metastore(["grpc-proxy", ...cert]);
    assert.equal(exitCode, 2);
    assert.match(stderr, /every client of the proxy would be authenticated as that user/);
  });

  /**
   * Starts a fake member that fails every call with the given status, or never responds if it is undefined.
   * Its watches never send events.
   */
  async function startFailingMember(errorStatus: OutgoingHttpHeaders | undefined): Promise<string> {
    const failing = createServer().on("stream", (call, { ":path": path }) => {
      call.on("error", () => {}).resume();
      const head = { ":status": 200, "content-type": "application/grpc" };
      if (path?.endsWith("/Watch")) call.respond(head);
      else if (errorStatus !== undefined) call.respond({ ...head, ...errorStatus }, { endStream: true });
    });
    await listenOnLoopback(failing);
    failing.unref();
    return `127.0.0.1:${(failing.address() as AddressInfo).port}`;
  }

  it("moves clients and watches away from a member that has no leader or is a learner", async () => {
    const cutOff = { "grpc-status": "14", "grpc-message": "etcdserver: no leader" };
    const learner = { "grpc-status": "9", "grpc-message": "etcdserver: rpc not supported for learner" };
    for (const errorStatus of [cutOff, learner]) {
      const failing = await startFailingMember(errorStatus);
      const at = await startProxy("--endpoints", failing, "--endpoints", server.endpoint);
      const watching = through(at);
      const watcher = watching.watch("w");
      await delay(200);
      // A client's first call may fail; after that, the proxy avoids the member.
      const calls = Array.from({ length: 6 }, () => through(at).kv.get("a"));
      const ended = await Promise.allSettled([watching.kv.get("a"), ...calls]);
      assert.ok(ended.filter(({ status }) => status === "rejected").length <= 3);
      await watcher.created;
      const seen = once(watcher, "event");
      await watching.kv.put("w", "1");
      await seen;
    }
  });

  it("switches to another member if one never responds, even when clients use short timeouts", async () => {
    const at = await startProxy(
      "--endpoints",
      await startFailingMember(undefined),
      "--endpoints",
      server.endpoint,
    );
    const client = through(at);
    const results: boolean[] = [];
    for (let call = 0; call < 5; call++)
      results.push(
        await client.kv.get("a", { timeoutMs: 900 }).then(
          () => true,
          () => false,
        ),
      );
    assert.deepEqual(results.slice(3), [true, true]);
  });

  it("reloads renewed certificates for new connections", async () => {
    const folder = temporaryFolder();
    const file = (name: string): string => join(folder, name);
    const make = () => metastore(["cert", "init", "proxy=127.0.0.1", "--dir", folder]);
    await make();
    const pair = ["--cert-file", file("proxy.pem"), "--key-file", file("proxy.key")];
    const secured = await startProxy("--endpoints", server.endpoint, ...pair);
    const put = () =>
      metastore(["put", "d", "1", "--endpoints", `https://${secured}`, "--cacert", file("ca.pem")]);
    assert.equal((await put()).stderr, "");
    for (const name of readdirSync(folder)) rmSync(file(name));
    await make();
    assert.equal((await put()).exitCode, 4);
    await delay(7_000);
    assert.equal((await put()).stderr, "");
  });

  /** Returns what a proxy prints up to half a second after its start. A slow host cannot add to that. */
  async function outputOfProxy(flags: string): Promise<string> {
    const proxy = new Program(metastoreCommand(["grpc-proxy", ...flags.split(" ")], await buildCli()));
    try {
      await proxy.prints("started gRPC proxy");
      await delay(500);
      return proxy.output;
    } finally {
      await proxy.kill();
    }
  }

  it("handles an auto-sync interval that exceeds Node's maximum timer delay", async () => {
    const at = `127.0.0.1:${await freePort()}`;
    const flags = `--listen-addr ${at} --endpoints ${server.endpoint} --endpoints-auto-sync-interval 30d`;
    assert.equal(await outputOfProxy(flags), `started gRPC proxy on ${at}\n`);
  });

  it('refuses to start if an endpoint is its own listen address, and so does "metastore gateway" (CVE-2020-15114)', async () => {
    const port = await freePort();
    for (const command of ["gateway", "grpc-proxy"]) {
      const flags = [`--endpoints=${server.endpoint},localhost:${port}`, `--listen-addr=127.0.0.1:${port}`];
      const { exitCode, stderr } = await metastore([command, "start", ...flags]);
      assert.equal(exitCode, 2);
      assert.match(stderr, /^Error: the endpoint localhost:\d+ is the address that this proxy listens on/);
    }
  });

  it("ignores a member that advertises the proxy's own address (CVE-2020-15114)", async () => {
    const at = `127.0.0.1:${await freePort()}`;
    const behind = await startTestServer({
      flags: ["--listen-peer-urls=http://127.0.0.1:0", `--advertise-client-urls=http://${at}`],
    });
    const { members } = await through(behind.endpoint).cluster.memberList();
    assert.deepEqual(members[0]?.clientUrls, [`http://${at}`]);
    const flags = `--listen-addr ${at} --endpoints ${behind.endpoint} --endpoints-auto-sync-interval 100ms`;
    assert.equal(await outputOfProxy(flags), `started gRPC proxy on ${at}\n`);
  });

  it("accepts etcd proxy flags that have no effect, and rejects unsupported ones", async () => {
    const at = await startProxy("--endpoints", server.endpoint, "--debug", "--max-send-bytes", "100");
    await through(at).kv.get("a");
    await startProxy("--endpoints", server.endpoint, "--auto-tls=false", "--namespace=");
    const { exitCode, stderr } = await metastore(["grpc-proxy", "start", "--namespace=x/"]);
    assert.equal(exitCode, 2);
    assert.match(stderr, /^Error: this proxy does not support --namespace/);
  });
});
