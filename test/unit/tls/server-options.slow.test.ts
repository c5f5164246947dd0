import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { connect as connectTcp } from "node:net";
import { type ConnectionOptions, connect, createServer, type Server, type TLSSocket } from "node:tls";
import { SystemClock } from "../../../src/lib/clock.ts";
import { type LogFields, silentLogger } from "../../../src/lib/logger.ts";
import {
  type CertifiedKey,
  listeningOptions,
  secureServer,
  type TlsMaterial,
  type TlsRules,
  type TlsSource,
  verifiedCommonName,
} from "../../../src/tls/index.ts";
import { settleIo, until } from "../../support/harness/polling.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import { caFile, canRenegotiate, certificate, createCa, serialsOf, threeLevels } from "./tls-fixture.ts";

const ca = await createCa("CA");
const pair = await certificate("server", { issuer: ca });
const member = await certificate("n1", { issuer: ca, hosts: ["a.example", "10.0.0.1"] });

describe("A TLS server (secureServer)", () => {
  const open: Server[] = [];
  const rejections: LogFields[] = [];

  afterEach(() => {
    for (const server of open.splice(0)) server.close();
    rejections.length = 0;
  });

  /** Starts a server that greets each client with the common name of its certificate. */
  async function listen(
    rules: Partial<TlsRules> = {},
    material: Partial<TlsMaterial> = {},
    allowHalfOpen = false,
  ): Promise<Listening> {
    const source = {
      rules: { isClientCertRequired: true, ...rules },
      material: { ...pair, ca: Buffer.from(ca.cert), ...material } as TlsMaterial,
    } satisfies TlsSource;
    const server = createServer({ ...listeningOptions(source, 1_000), allowHalfOpen }, (socket) => {
      socket.on("error", () => {});
      socket.end(`hello ${verifiedCommonName(socket)}`);
    });
    const warn = (message: string, fields: LogFields = {}): void => {
      assert.equal(message, "rejected connection on peer endpoint");
      // A connection of an earlier test may still fail after its server has been closed.
      if (open.includes(server)) rejections.push(fields);
    };
    const log = { ...silentLogger, warn };
    secureServer(server, { source, endpoint: "peer", handshakeMsMax: 1_000, clock: new SystemClock(), log });
    open.push(server);
    return { source, port: await listenOnLoopback(server) };
  }

  it("accepts a client certificate signed by the CA, and exposes its common name", async () => {
    const { port } = await listen();
    assert.equal(await greetingFor(port, member), "hello n1");
    assert.equal(await greetingFor((await listen({ isClientCertRequired: false })).port), "hello undefined");
    assert.deepEqual(rejections, []);
  });

  it("rejects a missing, untrusted or expired certificate, and logs the client and reason as etcd does", async () => {
    const { port } = await listen();
    const untrusted = await certificate("untrusted", { issuer: await createCa("CA") });
    const expired = await certificate("late", { issuer: ca, startWallMs: 0, endWallMs: 1_000 });
    for (const [presented, reason] of [
      [undefined, "tls: client didn't provide a certificate"],
      [untrusted, "tls: failed to verify certificate: x509: certificate signed by unknown authority"],
      [expired, "tls: failed to verify certificate: x509: certificate has expired or is not yet valid"],
    ] as const) {
      assert.equal(await greetingFor(port, presented), "");
      assert.equal(rejections.at(-1)?.["error"], reason);
    }
    const { "remote-addr": from, ...fields } = rejections[1] ?? {};
    assert.match(String(from), /^127\.0\.0\.1:\d+$/);
    assert.deepEqual(fields, {
      "server-name": "localhost",
      "ip-addresses": ["127.0.0.1"],
      "dns-names": ["localhost"],
      error: "tls: failed to verify certificate: x509: certificate signed by unknown authority",
    });
  });

  it("logs non-TLS traffic and aborted handshakes, but not connections that sent nothing", async () => {
    const { port } = await listen();
    const plain = connectTcp(port, "127.0.0.1").resume();
    plain.write("GET / HTTP/1.1\r\n\r\n");
    await once(plain, "close");
    for (const bytes of [[], [0x16, 0x03, 0x01]]) {
      const brief = connectTcp(port, "127.0.0.1");
      brief.write(Buffer.from(bytes), () => brief.destroy());
      await once(brief, "close");
    }
    await settleIo();
    assert.equal(rejections.length, 2);
    for (const { "remote-addr": from } of rejections) assert.match(String(from), /^127\.0\.0\.1:\d+$/);
    assert.equal(rejections[0]?.["error"], "tls: first record does not look like a TLS handshake");
    assert.match(String(rejections[1]?.["error"]), /disconnected during the handshake/);
  });

  it("does not log a TCP probe if the server allows half-open connections", async () => {
    const { port } = await listen({}, {}, true);
    await once(connectTcp(port, "127.0.0.1").resume().end(), "close");
    await settleIo();
    assert.deepEqual(rejections, []);
  });

  it("accepts only certificates with an allowed common name or host", async () => {
    for (const [rules, isIn] of [
      [{ allowedNames: ["n0", "n1"] }, true],
      [{ allowedNames: ["n2", "a.example"] }, false],
      [{ allowedHosts: ["x", "a.example"] }, true],
      [{ allowedHosts: ["10.0.0.1"] }, true],
      [{ allowedHosts: ["n1", "10.0.0.2"] }, false],
    ] as const) {
      const { port } = await listen(rules);
      assert.equal(await greetingFor(port, member), isIn ? "hello n1" : "", JSON.stringify(rules));
    }
    assert.equal(rejections[0]?.["error"], "client certificate authentication failed");
  });

  it("rejects a revoked client certificate or intermediate CA", async () => {
    const between = await certificate("between", { issuer: ca, isCa: true });
    const leaf = await certificate("leaf", { issuer: between });
    const chained = { cert: leaf.cert + between.cert, key: leaf.key };
    const { port, source } = await listen();
    assert.equal(await greetingFor(port, chained), "hello leaf");
    for (const { cert } of [leaf, between]) {
      const serial = new X509Certificate(cert).serialNumber;
      source.material = { ...source.material, revoked: new Set([serial]) };
      assert.equal(await greetingFor(port, chained), "");
      assert.match(String(rejections.at(-1)?.["error"]), /revoked/);
      assert.equal(await greetingFor(port, member), "hello n1");
    }
  });

  it("trusts an intermediate CA without its root, also after the CA file was replaced", async () => {
    const { root, intermediate, leaf } = await threeLevels();
    const { port, source } = await listen({}, { ca: caFile(intermediate) });
    assert.equal(await greetingFor(port, leaf), "hello leaf");
    assert.equal(await greetingFor(port, await certificate("sibling", { issuer: root })), "");
    source.material = { ...source.material, ca: caFile(ca, intermediate), revoked: serialsOf(member) };
    assert.equal(await greetingFor(port, leaf), "hello leaf");
  });

  it("rejects a revoked intermediate CA even if the client hides it behind an expired, forged intermediate in its chain", async () => {
    const { root, intermediate, leaf } = await threeLevels();
    const chain = {
      cert: leaf.cert.replace(intermediate.cert, expiredCopyOf(intermediate) + intermediate.cert),
      key: leaf.key,
    };
    for (const trusted of [caFile(root), caFile(root, intermediate)]) {
      const { port, source } = await listen({}, { ca: trusted });
      assert.equal(await greetingFor(port, chain), "hello leaf", "OpenSSL ignores the copy");
      source.material = { ...source.material, revoked: serialsOf(intermediate) };
      assert.equal(await greetingFor(port, chain), "");
    }
  });

  it("rejects a client if the CA that signed its certificate is replaced during the handshake", async () => {
    const { port, source } = await listen();
    const next = { ...source.material, ca: caFile(await createCa("next")) };
    open[0]!.once("keylog", () => (source.material = next));
    assert.equal(await greetingFor(port, member), "");
    assert.match(String(rejections[0]?.["error"]), /no valid chain/);
  });

  for (const isClientCertRequired of [true, false]) {
    it(`rejects renegotiation if client certificates are ${isClientCertRequired ? "required" : "not requested"}`, async () => {
      const source = { rules: { isClientCertRequired }, material: { ...pair, ca: Buffer.from(ca.cert) } };
      const server = createServer(listeningOptions(source, 10_000), (socket) => socket.on("error", () => {}));
      open.push(server);
      assert.equal(await canRenegotiate(await listenOnLoopback(server), member), false);
    });
  }

  it("does not resume sessions if client certificates are required", async () => {
    const { port } = await listen({ versionMax: "TLSv1.2" });
    const first = connect({
      port,
      host: "127.0.0.1",
      ca: ca.cert,
      servername: "localhost",
      ...member,
    }).resume();
    await once(first, "end");
    const session = first.getSession();
    const again = connect({
      port,
      host: "127.0.0.1",
      ca: ca.cert,
      servername: "localhost",
      ...member,
      session,
    }).resume();
    await once(again, "end");
    assert.equal(again.isSessionReused(), false);
  });

  it("uses a reloaded certificate and CA for new connections, and leaves open connections alone", async () => {
    const { port, source } = await listen();
    const server = open[0]!;
    server.removeAllListeners("secureConnection");
    const held: TLSSocket[] = [];
    server.on("secureConnection", (socket) => held.push(socket.on("error", () => {})));
    const dial = async (pins: CertifiedKey, presented: CertifiedKey): Promise<TLSSocket> => {
      const socket = connect({
        port,
        host: "127.0.0.1",
        ca: pins.cert,
        servername: "localhost",
        ...presented,
      });
      await once(socket, "secureConnect");
      return socket;
    };
    const old = await dial(ca, member);
    const newCa = await createCa("New CA");
    source.material = { ...(await certificate("server", { issuer: newCa })), ca: Buffer.from(newCa.cert) };
    const now = await dial(newCa, await certificate("n1", { issuer: newCa }));
    await assert.rejects(dial(ca, member));
    await until(() => held.length > 0);
    held[0]!.write("still here");
    assert.equal(String((await once(old, "data"))[0]), "still here");
    for (const socket of [old, now, ...held]) socket.destroy();
  });

  it("rejects CBC cipher suites unless they are configured (GHSA-5x4g-q5rc-36jp)", async () => {
    const old = {
      maxVersion: "TLSv1.2",
      ciphers: "ECDHE-ECDSA-AES128-SHA:ECDHE-ECDSA-AES128-SHA256",
    } as const;
    assert.equal(await greetingFor((await listen()).port, member, old), "");
    assert.equal(rejections[0]?.["error"], "tls: no shared cipher");
    assert.equal(await greetingFor((await listen({ ciphers: old.ciphers })).port, member, old), "hello n1");
  });

  it("uses the configured TLS versions and cipher suites", async () => {
    const { port } = await listen({ versionMax: "TLSv1.2", ciphers: "ECDHE-ECDSA-AES256-GCM-SHA384" });
    const socket = connect({ port, host: "127.0.0.1", ca: ca.cert, servername: "localhost", ...member });
    await once(socket, "secureConnect");
    assert.deepEqual(
      [socket.getProtocol(), socket.getCipher().standardName],
      ["TLSv1.2", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"],
    );
    socket.destroy();
    const { port: modern } = await listen({ versionMin: "TLSv1.3" });
    assert.equal(await greetingFor(modern, member, { maxVersion: "TLSv1.2" }), "");
    assert.equal(rejections.at(-1)?.["error"], "tls: unsupported protocol");
  });

  /**
   * Connects with the given certificate and returns the server's greeting, or "" if the server rejects the
   * connection.
   */
  async function greetingFor(
    port: number,
    presented?: CertifiedKey,
    options: ConnectionOptions = {},
  ): Promise<string> {
    const socket = connect({
      port,
      host: "127.0.0.1",
      ca: ca.cert,
      servername: "localhost",
      ...presented,
      ...options,
    });
    let text = "";
    socket.on("error", () => {});
    socket.on("data", (chunk) => {
      text += chunk;
    });
    await new Promise((resolve) => socket.once("close", resolve));
    return text;
  }
});

/** Returns a forgery with the same subject and key, another serial number, and an expiry date in the year 2000. */
function expiredCopyOf({ cert }: CertifiedKey): string {
  const { raw, serialNumber, validTo } = new X509Certificate(cert);
  const copy = Buffer.from(raw);
  copy[copy.indexOf(Buffer.from(serialNumber, "hex")) + 8]! ^= 1;
  copy.write("00", copy.indexOf(new Date(validTo).toISOString().replaceAll(/\D/g, "").slice(2, 14)));
  return new X509Certificate(copy).toString();
}

interface Listening {
  readonly port: number;
  readonly source: { rules: TlsRules; material: TlsMaterial };
}
