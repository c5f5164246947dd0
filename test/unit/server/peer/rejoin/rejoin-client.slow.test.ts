import assert from "node:assert/strict";
import { SystemClock } from "../../../../../src/lib/clock.ts";
import { DecodeError } from "../../../../../src/lib/errors.ts";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { defaultConfig } from "../../../../../src/server/config/index.ts";
import { Dialer, fetchText } from "../../../../../src/server/peer/http/dialer.ts";
import { paths } from "../../../../../src/server/peer/http/headers.ts";
import {
  createRejoinClient,
  type JoinRequest,
  openWaitingPeerPort,
  type RejoinStatus,
} from "../../../../../src/server/peer/index.ts";
import { decodeJoinRequest } from "../../../../../src/server/peer/rejoin/messages.ts";
import type { CertifiedKey, TlsSource } from "../../../../../src/tls/index.ts";
import { freePort } from "../../../../support/harness/ports.ts";
import { certificate, createCa } from "../../../tls/tls-fixture.ts";
import { PeerFixture } from "../peer-fixture.ts";

const request: JoinRequest = {
  clusterId: 2n ** 64n - 1n,
  name: "né",
  peerUrls: ["https://127.0.0.1:1"],
  attempt: "x",
};

describe("/rejoin on a peer port with TLS", () => {
  let fixture: PeerFixture;
  let ca: CertifiedKey;
  let url: string;
  let status: RejoinStatus;
  let received: JoinRequest[];

  async function tlsOf(issuer: CertifiedKey, hosts = ["127.0.0.1"]): Promise<TlsSource> {
    const { cert, key } = await certificate(request.name, { issuer, hosts });
    const material = { cert: Buffer.from(cert), key: Buffer.from(key), ca: Buffer.from(ca.cert) };
    return { rules: { isClientCertRequired: true }, material };
  }
  const clientOf = async (issuer = ca, hosts?: string[]) =>
    createRejoinClient(await tlsOf(issuer, hosts), new SystemClock());

  beforeEach(async () => {
    fixture = new PeerFixture();
    ca = await createCa("ca");
    received = [];
    ({ url } = await fixture.member(1n, {
      listen: [{ host: "127.0.0.1", port: 0, isTls: true }],
      tls: await tlsOf(ca),
      rejoin: {
        status: () => status,
        async join(each) {
          received.push(each);
          return { reason: "not yet" };
        },
      },
    }));
    status = {
      peerUrls: [url],
      listedUrls: ["a", "b"],
      clusterId: 2n ** 63n,
      leaderUrls: ["b"],
      attempt: "y",
    };
  });
  afterEach(() => fixture.close());

  it("returns the status", async () => {
    assert.deepEqual(await (await clientOf()).statusAt(url), status);
  });

  it("rejects the status of a process that has other peer URLs", async () => {
    status = { ...status, peerUrls: ["https://elsewhere:2380"] };
    await assert.rejects((await clientOf()).statusAt(url), /has the peer URLs https:\/\/elsewhere:2380/);
  });

  it("passes a request to the handler, and reports the handler's reason", async () => {
    await assert.rejects((await clientOf()).join(url, request), /not yet/);
    assert.deepEqual(received, [request]);
  });

  it("rejects a sender whose certificate is for another host, for its name only, or from another CA", async () => {
    for (const hosts of [["elsewhere"], []])
      await assert.rejects((await clientOf(ca, hosts)).join(url, request), /not valid for the peer URLs/);
    await assert.rejects((await clientOf(await createCa("other"))).join(url, request));
    assert.deepEqual(received, []);
  });

  it("rejects a sender that wants to receive the data without TLS", async () => {
    const plain = { ...request, peerUrls: [...request.peerUrls, "http://127.0.0.1:2"] };
    await assert.rejects((await clientOf()).join(url, plain), /must use TLS on all its peer URLs/);
    assert.deepEqual(received, []);
  });

  it("tells a waiting member who dials it, unless the certificate is for another host or the URL has no TLS", async () => {
    const [port, clock] = [await freePort(), new SystemClock()];
    const waitingUrl = `https://127.0.0.1:${port}`;
    const peers = {
      ...defaultConfig().peers,
      listeners: [{ url: waitingUrl, host: "127.0.0.1", port, isTls: true }],
    };
    const dialled: (readonly string[])[] = [];
    const close = await openWaitingPeerPort({
      config: defaultConfig({ peers }),
      tls: await tlsOf(ca),
      clock,
      log: silentLogger,
      onDialled: (peerUrls) => dialled.push(peerUrls),
    });
    try {
      const dialer = new Dialer(await tlsOf(ca));
      for (const own of ["https://elsewhere:1", "http://127.0.0.1:1", "", "https://127.0.0.1:1"]) {
        const target = { url: waitingUrl, path: paths.snapshot };
        const dial = { ...target, method: "POST", headers: { "X-Peer-URLs": own } } as const;
        assert.equal((await fetchText(dialer, dial, 60_000, clock)).status, 503);
      }
    } finally {
      await close();
    }
    assert.deepEqual(dialled, [["https://127.0.0.1:1"]]);
  });
});

describe("decodeJoinRequest", () => {
  it("throws DecodeError for a malformed request, and for the empty attempt that a running member reports", () => {
    const valid = { ...request, clusterId: "1" };
    const decode = (value: unknown) =>
      decodeJoinRequest(Buffer.from(JSON.stringify(value)).toString("base64"));
    assert.equal(decode(valid).clusterId, 1n);
    const changes = [{ clusterId: "x" }, { name: 1 }, { peerUrls: [1] }, { peerUrls: [] }, { attempt: "" }];
    for (const value of [null, 1, [], ...changes.map((change) => ({ ...valid, ...change }))])
      assert.throws(() => decode(value), DecodeError, JSON.stringify(value));
    assert.throws(() => decodeJoinRequest(""), DecodeError);
  });
});
