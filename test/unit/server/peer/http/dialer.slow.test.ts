import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { SystemClock } from "../../../../../src/lib/clock.ts";
import { Dialer } from "../../../../../src/server/peer/http/dialer.ts";
import { fetchMembers } from "../../../../../src/server/peer/index.ts";
import { messageType } from "../../../../../src/server/raft/index.ts";
import type { TlsSource } from "../../../../../src/tls/index.ts";
import { until } from "../../../../support/harness/polling.ts";
import {
  isConnected,
  message,
  PeerFixture,
  rawConnection,
  snapshotMessage,
  startWithPeers,
  stateOf,
} from "../peer-fixture.ts";

const pem = (name: string): Buffer =>
  readFileSync(fileURLToPath(new URL(`../../../../support/fixtures/tls/${name}`, import.meta.url)));
const cert = pem("localhost.cert.pem");
const key = pem("localhost.key.pem");
/** TLS settings without a trusted CA, so the test certificate cannot be verified. */
const withoutCa: TlsSource = { rules: { isClientCertRequired: true }, material: { cert, key } };
const mutual: TlsSource = { rules: { isClientCertRequired: true }, material: { cert, key, ca: cert } };
const listen = [{ host: "127.0.0.1", port: 0, isTls: true }];

describe("The Dialer of peer connections", () => {
  it("throws if asked to connect to a malformed peer URL", () => {
    const dialer = new Dialer(undefined);
    for (const url of [
      "",
      "http://",
      "http://host",
      "http://host:0",
      "http://host:65536",
      "http://host:1/path",
      "http://user@host:1",
      "http://host:1?x",
      "unix://",
      "http://ho st:1",
      "http://host:1\r\nX: y",
      `http://${"a".repeat(300)}:1`,
    ]) {
      assert.throws(
        () => dialer.request({ url, method: "GET", path: "/", headers: {} }),
        /is not a URL/,
        url,
      );
    }
  });

  it("accepts IPv4 and IPv6 addresses, host names and a trailing slash", () => {
    const dialer = new Dialer(undefined);
    for (const url of [
      "http://127.0.0.1:1",
      "http://[::1]:1",
      // A label of this length cannot be sent to a DNS server, so the lookup stays on this machine.
      `http://my-host_1.${"x".repeat(64)}:1`,
      "http://localhost:1/",
    ]) {
      const request = dialer.request({ url, method: "GET", path: "/", headers: {} });
      request.on("error", () => {});
      request.destroy();
    }
  });

  describe("over TLS", () => {
    const fixture = new PeerFixture();
    afterEach(() => fixture.close());

    it("carries streams, snapshots, RPCs and the member list with mutual authentication", async () => {
      const [a, b] = await fixture.cluster(2, { listen, tls: mutual });
      a!.network.send([message(messageType.heartbeat, 1n, 2n)]);
      a!.network.sendSnapshot(snapshotMessage(1n, 2n), stateOf([Buffer.alloc(400_000)]));
      const response = await a!.network.callPeer(2n, "hello", Buffer.from("x"), 3_000);
      assert.equal(Buffer.from(response).toString(), "hello:x");
      await until(
        () => b!.handler.messages.length === 1 && a!.handler.snapshotsSent.length === 1,
        "all arrived",
      );
      assert.ok(a!.handler.snapshotsSent[0]!.succeeded);
      const { members } = await fetchMembers([b!.url], mutual, 2_000, new SystemClock());
      assert.equal(members[0]?.id, 2n);
    });

    it("rejects and logs a peer that presents no certificate", async () => {
      const [a, b] = [
        await fixture.member(1n, { listen, tls: mutual }),
        await fixture.member(2n, { tls: undefined }),
      ];
      b.network.setPeers([{ id: 1n, peerUrls: [a.url] }]);
      b.network.start(b.handler);
      await until(() => a.log.count("rejected connection on peer endpoint") > 0, "rejected");
      assert.ok(!isConnected(b, 1n));
      await assert.rejects(fetchMembers([a.url], withoutCa, 1_000, new SystemClock()));
    });

    it("rejects a certificate that does not match the peer's URLs, unless SAN verification is skipped", async () => {
      for (const isSanCheckSkipped of [false, true]) {
        const [a, b] = [
          await fixture.member(1n, {
            listen,
            tls: { ...mutual, rules: { isClientCertRequired: true, isSanCheckSkipped } },
          }),
          await fixture.member(2n, { listen, tls: mutual }),
        ];
        startWithPeers(a, [{ ...b, url: "https://127.0.0.9:1" }]);
        startWithPeers(b, [a]);
        if (isSanCheckSkipped) await until(() => isConnected(b, 1n), "admitted");
        else {
          await until(() => a.log.count("rejected a peer connection") > 0, "rejected");
          assert.match(
            String(
              a.log.lines.find(({ message }) => message === "rejected a peer connection")?.fields["reason"],
            ),
            /certificate/,
          );
          assert.ok(!isConnected(b, 1n));
          a.network.setPeers([{ id: 2n, peerUrls: [b.url] }]);
          await until(() => isConnected(b, 1n), "admitted once its URL matches the certificate");
        }
      }
    });

    it("sends a peer the reason why its certificate was rejected", async () => {
      const rules = { isClientCertRequired: true, allowedNames: ["n1"] };
      const a = await fixture.member(1n, { listen, tls: { ...mutual, rules } });
      const b = await fixture.member(2n, { listen, tls: mutual });
      startWithPeers(b, [a]);
      const reasons = (): string => JSON.stringify(b.log.lines.map(({ fields }) => fields));
      await until(() => reasons().includes("remote error: tls: bad certificate"), "the reason is logged");
      assert.match(reasons(), /client certificate authentication failed/);
    });

    it("rejects a server whose CA is not trusted", async () => {
      const a = await fixture.member(1n, {
        listen,
        tls: { ...mutual, rules: { isClientCertRequired: false } },
      });
      const b = await fixture.member(2n, { listen, tls: withoutCa });
      startWithPeers(a, [a, b]);
      startWithPeers(b, [a, b]);
      await until(() => b.log.count("cannot connect to peer; retrying") > 0, "rejected");
      assert.ok(!isConnected(b, 1n));
    });

    it("keeps serving after plain-text requests and stalled TLS handshakes (GHSA-6vch-q96h-7gc3)", async () => {
      const a = await fixture.member(1n, { listen, tls: mutual, limits: { headersTimeoutMs: 100 } });
      const plain = new URL(a.url);
      plain.protocol = "http:";
      await assert.rejects(fetch(plain));
      const silent = await rawConnection(a.url);
      const half = await rawConnection(a.url);
      // Send the header of a TLS record, but never its body.
      half.socket.write(Buffer.from("1603010200", "hex"));
      await until(() => silent.isClosed && half.isClosed, "both closed");
      const { members } = await fetchMembers([a.url], mutual, 2_000, new SystemClock());
      assert.equal(members.length, 1);
    });
  });
});
