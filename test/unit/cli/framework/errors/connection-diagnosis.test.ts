import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { createServer as createHttpsServer } from "node:https";
import type { Server } from "node:net";
import { createServer as createTlsServer, type TlsOptions as ServerTls } from "node:tls";
import { withDiagnosis } from "../../../../../src/cli/framework/errors/connection-diagnosis.ts";
import { type ErrorReport, toErrorReport } from "../../../../../src/cli/framework/errors/error-report.ts";
import * as library from "../../../../../src/client/index.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";
import { startFakeServer, stopFakeServers } from "../../../client/fake-server.ts";

const pem = (name: string): Buffer =>
  readFileSync(new URL(`../../../../support/fixtures/tls/${name}.pem`, import.meta.url));
const key = pem("localhost.key");

describe("withDiagnosis (the CLI's explanation of connection failures)", () => {
  const servers: Server[] = [];
  after(() => {
    for (const server of servers) server.close();
    stopFakeServers();
  });

  async function listening(server: Server): Promise<string> {
    servers.push(server);
    return `127.0.0.1:${await listenOnLoopback(server)}`;
  }

  const secure = (cert: string, more: ServerTls = {}): Promise<string> =>
    listening(
      createTlsServer({ cert: pem(cert), key, ALPNProtocols: ["h2"], ...more }, (socket) =>
        socket.on("error", () => {}),
      ),
    );

  it("adds no explanation to the error if the failed request is a write that may have been applied", async () => {
    const failure = new library.MetaStoreError({
      grpc: 14,
      message: "read ECONNRESET",
      endpoint: await secure("localhost.cert"),
      outcome: "unknown",
    });
    const options = { endpoints: failure.endpoint };
    assert.equal(await withDiagnosis(failure, { options, library }), failure);
  });

  /** Attempts a read and returns the error report that the user would see. */
  async function reportOf(endpoints: string, tls?: library.TlsOptions): Promise<ErrorReport> {
    const options = { endpoints, maxRetryRounds: 1, timeoutMs: 5_000, ...(tls === undefined ? {} : { tls }) };
    const client = library.connect(options);
    try {
      const error = await client.get("a").then(
        () => assert.fail("the read should have failed"),
        (failure: Error) => failure,
      );
      const report = toErrorReport(await withDiagnosis(error, { options, library }));
      assert.equal(report.exitCode, 4);
      assert.equal(report.endpoint, endpoints.replace(/^\w+:\/\//, ""));
      return report;
    } finally {
      client.destroy();
    }
  }

  it("detects a plaintext client of a TLS server, and a TLS client of a plaintext server", async () => {
    const toTls = await reportOf(await secure("localhost.cert"));
    assert.match(toTls.why!, /server uses TLS, but the client connected without it/);
    assert.match(toTls.hint!, /--cacert FILE/);
    const { endpoint } = await startFakeServer({ unary: {} });
    const toPlain = await reportOf(endpoint, { ca: pem("localhost.cert") });
    assert.match(toPlain.why!, /does not use TLS, but the client connected with it/);
    assert.match(toPlain.hint!, new RegExp(`http://${endpoint}, or omit --cacert`));
  });

  it("detects a server certificate that is untrusted, expired or for another name", async () => {
    const trusted = await secure("localhost.cert");
    const unknown = await reportOf(`https://${trusted}`);
    assert.match(unknown.why!, /not trusted: it is self-signed/);
    assert.match(unknown.hint!, /with --cacert FILE$/);
    const wrong = await reportOf(trusted, { ca: pem("other-name.cert") });
    assert.match(wrong.hint!, /the given file may contain a different CA/);
    const expired = await reportOf(await secure("expired.cert"), { ca: pem("expired.cert") });
    assert.match(expired.why!, /has expired: it was valid until \w+ .* GMT/);
    const other = await reportOf(await secure("other-name.cert"), { ca: pem("other-name.cert") });
    assert.match(other.why!, /for another name: DNS:other.example/);
  });

  it("detects a server that requires a client certificate", async () => {
    const ca = pem("localhost.cert");
    const mutual = await secure("localhost.cert", { ca, requestCert: true, rejectUnauthorized: true });
    const report = await reportOf(mutual, { ca });
    assert.match(report.why!, /requires a client certificate, but none was given/);
    assert.match(report.hint!, /--cert FILE --key FILE/);
    const unverified = await reportOf(mutual, { insecureSkipVerify: true });
    assert.match(unverified.why!, /requires a client certificate, but none was given/);
  });

  it("detects a server that rejects a client by closing the connection without a TLS alert", async () => {
    const ca = pem("localhost.cert");
    const options = { cert: ca, key, ALPNProtocols: ["h2"] };
    const report = await reportOf(await listening(createTlsServer(options, (socket) => socket.end())), {
      ca,
    });
    assert.match(report.why!, /requires a client certificate, but none was given/);
  });

  it("detects a peer port and suggests the client URLs, and detects a plain HTTP port", async () => {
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
    assert.match(peer.why!, /peer port, not its client port/);
    assert.equal(peer.hint, "--endpoints http://10.0.0.1:2379");
    const plain = await reportOf(await listening(createHttpServer((_, response) => response.end("value"))));
    assert.match(plain.why!, /plain HTTP, not the etcd API/);
    assert.match(plain.hint!, /--listen-client-urls/);
  });

  it("detects a peer port that uses TLS", async () => {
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
    assert.match(member.why!, /peer port, not its client port/);
    assert.equal(member.hint, "--endpoints https://10.0.0.1:2379");
    for (const tls of [{ ca }, undefined]) {
      const unauthenticated = await reportOf(endpoint, tls);
      assert.match(unauthenticated.why!, /serves HTTPS, not the etcd API/);
      assert.match(unauthenticated.hint!, /--listen-client-urls/);
    }
  });
});
