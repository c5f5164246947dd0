import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import type { AddressInfo, Server } from "node:net";
import { createServer as createTlsServer, type TlsOptions as ServerTls } from "node:tls";
import { withDiagnosis } from "../../../../src/cli/errors/connection-diagnosis.ts";
import { type ErrorReport, toErrorReport } from "../../../../src/cli/errors/error-report.ts";
import * as library from "../../../../src/client/index.ts";
import { startFakeServer, stopFakeServers } from "../../client/fake-server.ts";

const pem = (name: string): Buffer =>
  readFileSync(new URL(`../../../support/fixtures/tls/${name}.pem`, import.meta.url));
const key = pem("localhost.key");

describe("A server that cannot be reached although it listens", () => {
  const servers: Server[] = [];
  after(() => {
    for (const server of servers) server.close();
    stopFakeServers();
  });

  async function listening(server: Server): Promise<string> {
    servers.push(server.listen(0, "127.0.0.1"));
    await once(server, "listening");
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  const secure = (cert: string, more: ServerTls = {}): Promise<string> =>
    listening(
      createTlsServer({ cert: pem(cert), key, ALPNProtocols: ["h2"], ...more }, (socket) =>
        socket.on("error", () => {}),
      ),
    );

  it("is not looked at again where a write may have been applied: that is the news", async () => {
    const failure = new library.MetaStoreError({
      ...{ grpc: 14, message: "read ECONNRESET", endpoint: await secure("localhost.cert") },
      ...{ outcome: "unknown", retryable: true },
    });
    const options = { endpoints: failure.endpoint };
    assert.equal(await withDiagnosis(failure, { options, library }), failure);
  });

  /** What a person is told of a read. */
  async function reportOf(endpoints: string, tls?: library.TlsOptions): Promise<ErrorReport> {
    const options = { endpoints, retryRoundsMax: 1, timeoutMs: 5_000, ...(tls === undefined ? {} : { tls }) };
    const client = library.connect(options);
    try {
      const error = await client.kv.get("a").then(
        () => assert.fail("it answered"),
        (failure: Error) => failure,
      );
      const report = toErrorReport(await withDiagnosis(error, { options, library }));
      assert.equal(report.exitCode, 4);
      assert.equal(report.endpoint, endpoints.replace(/^\w+:\/\//, ""));
      return report;
    } finally {
      client.close();
    }
  }

  it("speaks TLS and was called without, or the other way round", async () => {
    const toTls = await reportOf(await secure("localhost.cert"));
    assert.match(toTls.why!, /speaks TLS, and was called without/);
    assert.match(toTls.hint!, /--cacert FILE/);
    const { endpoint } = await startFakeServer({ unary: {} });
    const toPlain = await reportOf(endpoint, { ca: pem("localhost.cert") });
    assert.match(toPlain.why!, /speaks no TLS, and was called with it/);
    assert.match(toPlain.hint!, new RegExp(`http://${endpoint}, or leave out --cacert`));
  });

  it("has a certificate that is not trusted, has expired, or is for another name", async () => {
    const trusted = await secure("localhost.cert");
    const unknown = await reportOf(`https://${trusted}`);
    assert.match(unknown.why!, /not trusted: it is signed by itself/);
    assert.match(unknown.hint!, /with --cacert FILE$/);
    const wrong = await reportOf(trusted, { ca: pem("other-name.cert") });
    assert.match(wrong.hint!, /the file that was given holds another one/);
    const expired = await reportOf(await secure("expired.cert"), { ca: pem("expired.cert") });
    assert.match(expired.why!, /has expired: it was valid until \w+ .* GMT/);
    const other = await reportOf(await secure("other-name.cert"), { ca: pem("other-name.cert") });
    assert.match(other.why!, /for another name: DNS:other.example/);
  });

  it("wants a certificate of its clients", async () => {
    const ca = pem("localhost.cert");
    const mutual = await secure("localhost.cert", { ca, requestCert: true, rejectUnauthorized: true });
    const report = await reportOf(mutual, { ca });
    assert.match(report.why!, /wants a certificate of its clients, and got none/);
    assert.match(report.hint!, /--cert FILE --key FILE/);
    const careless = await reportOf(mutual, { insecureSkipVerify: true });
    assert.match(careless.why!, /wants a certificate of its clients, and got none/);
  });

  it("wants a certificate of its clients, and ends the connection without a word, as MetaStore does", async () => {
    const ca = pem("localhost.cert");
    const options = { cert: ca, key, ALPNProtocols: ["h2"] };
    const report = await reportOf(await listening(createTlsServer(options, (socket) => socket.end())), {
      ca,
    });
    assert.match(report.why!, /wants a certificate of its clients, and got none/);
  });

  it("was called at its port for other members, which says where clients go, or at one for plain HTTP", async () => {
    const members = [
      { id: 1, clientURLs: ["http://10.0.0.1:2379"] },
      { id: 2 },
      { id: 3, clientURLs: ["$(reboot)"] },
    ];
    const peers = createHttpServer((request, response) => {
      response.writeHead(request.url === "/members" ? 200 : 404, { "X-Etcd-Cluster-ID": "1f" });
      response.end(JSON.stringify(members));
    });
    const peer = await reportOf(await listening(peers));
    assert.match(peer.why!, /for the other members, not for clients/);
    assert.equal(peer.hint, "--endpoints http://10.0.0.1:2379");
    const plain = await reportOf(await listening(createHttpServer((_, response) => response.end("value"))));
    assert.match(plain.why!, /plain HTTP, not the etcd API/);
    assert.match(plain.hint!, /--listen-client-urls/);
  });

  it("was called at its port for other members, which has TLS", async () => {
    const ca = pem("localhost.cert");
    const peers = createHttpsServer(
      { cert: ca, key, ca, requestCert: true, rejectUnauthorized: true },
      (_, response) => {
        response.writeHead(200, { "X-Etcd-Cluster-ID": "1f" });
        response.end(JSON.stringify([{ id: 1, clientURLs: ["https://10.0.0.1:2379"] }]));
      },
    );
    const endpoint = await listening(peers);
    const member = await reportOf(endpoint, { ca, cert: ca, key });
    assert.match(member.why!, /for the other members, not for clients/);
    assert.equal(member.hint, "--endpoints https://10.0.0.1:2379");
    for (const tls of [{ ca }, undefined]) {
      const stranger = await reportOf(endpoint, tls);
      assert.match(stranger.why!, /speaks HTTPS, not the etcd API/);
      assert.match(stranger.hint!, /--listen-client-urls/);
    }
  });
});
