import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { connect, type PeerCertificate } from "node:tls";
import { credentialOf, isCertificateOf } from "../../../../../src/server/peer/admission/certificate-check.ts";
import type { CertifiedKey, TlsSource } from "../../../../../src/tls/index.ts";
import { until } from "../../../../support/harness/polling.ts";
import { listenOnLoopback } from "../../../../support/harness/ports.ts";
import { certificate, createCa } from "../../../tls/tls-fixture.ts";
import { PeerFixture, startWithPeers, streamRequest, type TestMember } from "../peer-fixture.ts";

describe("The check of peer certificates", () => {
  const issueFor = async (name: string, ...hosts: readonly string[]): Promise<PeerCertificate> =>
    new X509Certificate((await certificate(name, { hosts })).cert).toLegacyObject();

  it("matches a certificate issued for the member's name or for the host of one of its peer URLs", async () => {
    const owner = {
      name: "m1",
      peerUrls: [
        "no URL",
        "https://a.example:1",
        "https://b.a.example:1",
        "https://10.0.0.1:1",
        "https://[::1]:1",
      ],
    };
    for (const [name, ...hosts] of [
      ["m1", "b.example"],
      ["", "b.example", "a.example"],
      ["", "::1"],
      ["", "*.a.example"],
      ["", "10.0.0.1"],
      ["10.0.0.1", "b.example"],
    ] as const) {
      assert.ok(isCertificateOf(await issueFor(name, ...hosts), owner), `${name} ${hosts}`);
    }
    for (const [name, ...hosts] of [
      ["m2", "b.example"],
      ["", "10.0.0.2"],
      ["", "a.example.org"],
    ] as const) {
      assert.ok(!isCertificateOf(await issueFor(name, ...hosts), owner), `${name} ${hosts}`);
    }
    assert.ok(
      !isCertificateOf(await issueFor("", "b.example"), { name: "", peerUrls: [] }),
      "an empty common name must not match an empty member name",
    );
  });

  it("determines whether a certificate belongs to the member that the peer claims to be, to another host or to a client", async () => {
    const claimed = { name: "m1", peerUrls: ["https://a.example:1"] };
    const source = (rules: Partial<TlsSource["rules"]> = {}, dialling?: CertifiedKey): TlsSource => ({
      rules: { isClientCertRequired: true, ...rules },
      material: { cert: "", key: "", dialling },
    });
    const [client, host] = [await issueFor("alice"), await issueFor("m2", "b.example")];
    const shared = await certificate("shared", { hosts: ["b.example"] });
    const clientOnly = { ...host, ext_key_usage: ["1.3.6.1.5.5.7.3.2"] };
    for (const [tls, presented, expected] of [
      [source(), await issueFor("m1"), "member"],
      [source(), host, "host"],
      [source(), client, "client"],
      [source(), clientOnly, "client"],
      [source({}, await certificate("dialling")), clientOnly, "host"],
      [source({ allowedNames: ["alice"] }), client, "member"],
      [source({ allowedNames: ["m2"] }), host, "host"],
      [source({}, await certificate("alice", { hosts: [] })), client, "member"],
      [source({}, await certificate("alice")), client, "client"],
      [source({}, await certificate("bob", { hosts: [] })), client, "client"],
      [source({}, await certificate("m2", { hosts: [] })), host, "host"],
      [source({}, shared), new X509Certificate(shared.cert).toLegacyObject(), "member"],
      [source({ isSanCheckSkipped: true }), client, "member"],
      [source({ isClientCertRequired: false }), client, "member"],
    ] as const) {
      assert.equal(
        credentialOf(tls, presented, claimed),
        expected,
        JSON.stringify([tls.rules, presented.subject]),
      );
    }
  });

  it("does not identify a member by the common name of a certificate that is valid only for client authentication, unless a TLS flag allows it", async () => {
    const claimed = { name: "m1", peerUrls: ["https://a.example:1"] };
    const tls: TlsSource = { rules: { isClientCertRequired: true }, material: { cert: "", key: "" } };
    const withClientCert = { ...tls, material: { ...tls.material, dialling: await certificate("dialling") } };
    const clientOnly = async (name: string, ...hosts: readonly string[]): Promise<PeerCertificate> => ({
      ...(await issueFor(name, ...hosts)),
      ext_key_usage: ["1.3.6.1.5.5.7.3.2"],
    });
    for (const name of ["m1", "a.example"]) {
      const presented = await clientOnly(name);
      const withAllowedName = { ...tls, rules: { ...tls.rules, allowedNames: [name] } };
      assert.equal(credentialOf(tls, presented, claimed), "client", name);
      assert.equal(credentialOf(withClientCert, presented, claimed), "member", name);
      assert.equal(credentialOf(withAllowedName, presented, claimed), "member", name);
    }
    assert.equal(credentialOf(tls, await clientOnly("other", "a.example"), claimed), "member");
  });

  describe("on a listener that requires client certificates", () => {
    const fixture = new PeerFixture();
    afterEach(() => fixture.close());

    /** Returns the status of the response to a request that is sent with the given certificate. */
    async function statusOf(member: TestMember, presented: CertifiedKey, request: string): Promise<string> {
      const { cert, key } = presented;
      const socket = connect({
        port: member.network.ports[0] ?? 0,
        host: "127.0.0.1",
        rejectUnauthorized: false,
        cert,
        key,
      });
      let response = "";
      socket.on("error", () => {});
      socket.on("data", (chunk) => (response += chunk));
      socket.write(request);
      await until(() => response.includes("\r\n\r\n"), "a response");
      socket.destroy();
      return response.slice(9, 12);
    }

    it("rejects a stream or snapshot from another host that repeats the process id of a connected member", async () => {
      const ca = await createCa("CA");
      const material = { ...(await certificate("m1", { issuer: ca })), ca: Buffer.from(ca.cert) };
      const member = await fixture.member(1n, {
        tls: { rules: { isClientCertRequired: true }, material },
        listen: [{ host: "127.0.0.1", port: 0, isTls: true }],
      });
      member.hasLeaderContact = true;
      startWithPeers(member, [{ ...member, id: 2n, url: "https://localhost:1" }]);
      const request = streamRequest(2n, 1n, { "X-Metastore-Process": "disclosed" });
      const address = { port: member.network.ports[0] ?? 0, host: "127.0.0.1", rejectUnauthorized: false };
      const connected = connect({ ...address, ...(await certificate("m2", { issuer: ca })) }).on(
        "error",
        () => {},
      );
      connected.write(request);
      assert.match(String(await once(connected, "data")), /^HTTP\/1.1 101/);
      const foreign = await certificate("other", { issuer: ca, hosts: ["other.example"] });
      const snapshot = request
        .replace("GET /raft/stream", "POST /raft/snapshot")
        .replace(/Upgrade: .*\r\n/, "");
      assert.deepEqual(
        [await statusOf(member, foreign, request), await statusOf(member, foreign, snapshot)],
        ["403", "403"],
      );
      connected.destroy();
    });

    it("rejects a peer connection that presents an ordinary client's certificate, even if the trusted CA signed it", async () => {
      const ca = await createCa("CA");
      const material = { ...(await certificate("m1", { issuer: ca })), ca: Buffer.from(ca.cert) };
      let [markerWrites, dials] = [0, 0];
      const member = await fixture.member(1n, {
        tls: { rules: { isClientCertRequired: true }, material },
        markSuperseded: async () => void markerWrites++,
        listen: [{ host: "127.0.0.1", port: 0, isTls: true }],
      });
      member.identityInfo = {
        ...member.identityInfo,
        clusterFingerprint: "x",
        fingerprintOnDisk: "x",
        isOnlyVoterWithout: () => true,
      };
      member.hasLeaderContact = false;
      startWithPeers(member, [{ ...member, id: 2n, url: "https://127.0.0.9:1" }]);
      const bait = createServer(() => dials++).unref();
      await listenOnLoopback(bait);
      const claims = {
        "X-Metastore-Cluster-Mark": "y",
        "X-Metastore-Has-Started": "true",
        "X-Metastore-Is-Led": "true",
        "X-Peer-URLs": `http://127.0.0.1:${(bait.address() as AddressInfo).port}`,
      };
      const alice = await certificate("alice", { issuer: ca, hosts: [] });
      for (const from of [2n, 0x1234n]) {
        for (const headers of [{}, claims])
          assert.equal(await statusOf(member, alice, streamRequest(from, 1n, headers)), "403");
      }
      const added = await certificate("m3", { issuer: ca });
      assert.equal(await statusOf(member, added, streamRequest(3n, 1n)), "101");
      bait.close();
      assert.deepEqual([member.handler.stops, markerWrites, dials], [[], 0, 0]);
    });
  });
});
