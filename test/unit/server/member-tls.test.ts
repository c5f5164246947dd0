import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import type { CertifiedKey } from "../../../src/tls/index.ts";
import { freePorts } from "../../harness/index.ts";
import { authority, certificate, revocationList } from "../tls/tls-world.ts";
import { ServerWorld } from "./server-world.ts";

describe("A member with --auto-tls and --peer-auto-tls", () => {
  const world = new ServerWorld();
  let client: MetaStoreClient | undefined;
  after(async () => {
    client?.close();
    await world.end();
  });

  it("encrypts with certificates that it has made itself, for where it listens and is said to be", async () => {
    const server = await world.start({
      ...{ "auto-tls": true, "listen-client-urls": "https://127.0.0.1:0" },
      "advertise-client-urls": "https://a.example:2379",
      ...{ "peer-auto-tls": true, "listen-peer-urls": "https://127.0.0.1:0" },
    });
    const ca = readFileSync(join(world.folder, "data", "fixtures", "client", "cert.pem"));
    assert.equal(new X509Certificate(ca).subjectAltName, "IP Address:127.0.0.1, DNS:a.example");
    client = connect({ endpoints: `https://${server.addresses.client[0]}`, tls: { ca } });
    await client.kv.put("a", "1");
    assert.ok(existsSync(join(world.folder, "data", "fixtures", "peer", "key.pem")));
  });
});

describe("A member with https on all its ports", () => {
  const world = new ServerWorld();
  after(() => world.end());

  it("takes the same certificates on each: etcd had one port that let revoked ones in (GHSA-3wh4-j44w-pg92)", async () => {
    const ca = authority("CA");
    const revoked = certificate("revoked", { authority: ca });
    const texts = { ...certificate("member", { authority: ca }), ca: ca.cert };
    const crl = revocationList(world.folder, ca, [revoked.cert]);
    for (const [name, text] of Object.entries({ ...texts, crl }))
      writeFileSync(join(world.folder, name), text);
    const file = (name: string): string => join(world.folder, name);
    const ports = await freePorts(4);
    const [clients, http, metrics, peers] = ports.map((port) => `https://127.0.0.1:${port}`) as [
      string,
      ...string[],
    ];
    await world.start({
      ...{ "cert-file": file("cert"), "key-file": file("key"), "trusted-ca-file": file("ca") },
      ...{ "peer-cert-file": file("cert"), "peer-key-file": file("key"), "peer-trusted-ca-file": file("ca") },
      ...{ "client-crl-file": file("crl"), "peer-crl-file": file("crl") },
      ...{ "listen-client-urls": clients, "listen-client-http-urls": http!, "listen-metrics-urls": metrics! },
      ...{ "listen-peer-urls": peers!, "initial-advertise-peer-urls": peers! },
    });
    const isLetIn = async (port: number, shown?: CertifiedKey): Promise<boolean> => {
      const socket = connectTls({ port, host: "127.0.0.1", ca: ca.cert, ...shown });
      socket.on("error", () => {});
      // gRPC answers with its settings, HTTP with a status.
      socket.write(port === ports[0] ? http2Preface : "GET /health HTTP/1.1\r\nHost: a\r\n\r\n");
      let answer = "";
      socket.on("data", (chunk) => {
        answer += chunk.toString("latin1");
        socket.destroy();
      });
      await new Promise((resolve) => socket.once("close", resolve));
      return answer !== "" && !answer.startsWith("HTTP/1.1 403");
    };
    for (const port of ports) {
      assert.equal(await isLetIn(port, certificate("good", { authority: ca })), true, `good at ${port}`);
      assert.equal(await isLetIn(port, revoked), false, `revoked at ${port}`);
      assert.equal(await isLetIn(port, certificate("stranger")), false, `stranger at ${port}`);
      assert.equal(await isLetIn(port), false, `nobody at ${port}`);
    }
  });
});

const http2Preface = Buffer.concat([
  Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
  Buffer.from([0, 0, 0, 4, 0, 0, 0, 0, 0]),
]);
