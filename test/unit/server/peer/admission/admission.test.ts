import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { type IdentityInfo, unknownIdentityInfo } from "../../../../../src/server/node/index.ts";
import {
  Admission,
  type AdmissionOptions,
  admissionRules,
  type Credential,
  type Verdict,
} from "../../../../../src/server/peer/admission/admission.ts";
import type { Handshake } from "../../../../../src/server/peer/http/headers.ts";
import { peerLimits } from "../../../../../src/server/peer/index.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { peerConfig } from "../../../../support/peer-config.ts";

const UNKNOWN = 9n;

/**
 * Creates the Admission of member 1 in a cluster of members 1 to 3. The member has the fingerprint "x" and no
 * leader.
 */
function fixture(identity: Partial<IdentityInfo> = {}, options: Partial<AdmissionOptions> = {}) {
  const clock = new SimClock();
  const silenceMs = new Map<bigint, number>();
  const removed = new Set<bigint>();
  const members = [1n, 2n, 3n].map((id) => ({
    id,
    name: `m${id}`,
    peerUrls: [],
    clientUrls: [],
    isLearner: false,
  }));
  const status = {
    members: () => members,
    isRemoved: (id: bigint) => removed.has(id),
    clusterVersion: 0,
    isHealthy: true,
    hasLeaderContact: false,
    identityInfo: {
      ...unknownIdentityInfo,
      clusterFingerprint: "x",
      fingerprintOnDisk: "x",
      isReplayed: true,
      lastIndex: 10,
      ...identity,
    },
  };
  const admission = new Admission({
    identity: { memberId: 1n, clusterId: 0xfeedn },
    process: "own",
    serverVersion: "3.7.0",
    versionKnown: 0,
    config: peerConfig(),
    hasPeerTls: false,
    isIdFromFlags: true,
    clock,
    limits: peerLimits,
    status: () => status,
    silenceMs: (peer) => silenceMs.get(peer),
    ...options,
  });
  admission.setPeers([2n, 3n]);
  return {
    admission,
    clock,
    silenceMs,
    removed,
    members,
    status,
    request: (fields: Partial<Handshake> = {}, credential: Credential = "member", certificate = "a") =>
      admission.checkRequest(handshake(fields), credential, certificate),
    response: (fields: Partial<Handshake> = {}, code = 101, isMemberUrl = true) =>
      admission.checkResponse(fields.from ?? 2n, handshake(fields), code, isMemberUrl),
  };
}

function handshake(fields: Partial<Handshake>): Handshake {
  return {
    clusterId: 0xfeedn,
    from: 2n,
    to: 1n,
    serverVersion: "3.7.0",
    versionKnown: 0,
    peerUrls: [],
    fingerprint: "x",
    timelineId: "x",
    hasReceiverStarted: true,
    lastIndex: 10,
    hasLeaderContact: false,
    process: "first",
    connectedProcess: "",
    ...fields,
  };
}

/** Returns "admitted", the name of the rule, or "RULE: STOP REASON". */
function outcome(verdict: Verdict | undefined): string | undefined {
  if (verdict === undefined) return undefined;
  if (verdict.isAdmitted) return "admitted";
  return verdict.stop === undefined ? verdict.rule : `${verdict.rule}: ${verdict.stop.kind}`;
}

describe("Admission of peer connections", () => {
  it("applies the same rules, in the same order and with the same HTTP statuses, as peer/DESIGN.md documents", () => {
    const design = readFileSync(new URL("../../../../../src/server/peer/DESIGN.md", import.meta.url), "utf8");
    const rows = [...design.matchAll(/^\| `([a-z-]+)` \| (\d{3}) \|/gm)].map(([, name, status]) => [
      name,
      Number(status),
    ]);
    assert.deepEqual(
      rows,
      admissionRules.map(({ name, status }) => [name, status]),
    );
  });

  it("rejects a handshake with missing ids, or for another cluster, receiver or major version", () => {
    const { request } = fixture();
    for (const [fields, expected] of [
      [{}, "admitted"],
      [{ serverVersion: "3.8.0-alpha.0" }, "admitted"],
      [{ clusterId: 0n }, "malformed"],
      [{ from: 0n }, "malformed"],
      [{ to: 0n }, "malformed"],
      [{ clusterId: 0xbeefn }, "cluster-id"],
      [{ to: 3n }, "receiver"],
      [{ from: 1n }, "receiver"],
      [{ serverVersion: "4.0.0" }, "server-version"],
      [{ serverVersion: "" }, "server-version"],
    ] as const) {
      assert.equal(outcome(request(fields)), expected, Object.keys(fields).join());
    }
  });

  it("rejects a connection from a member that was removed from the cluster", () => {
    const { admission, request, removed } = fixture();
    removed.add(2n);
    assert.deepEqual(admission.setPeers([3n]), [2n]);
    assert.equal(outcome(request({}, "client")), "removed");
  });

  it('ignores a "you were removed" response (HTTP 410) unless it comes from the expected peer in the same cluster', () => {
    const { admission, response } = fixture();
    assert.equal(outcome(response({}, 410)), "removed: removed");
    assert.equal(outcome(response({}, 404)), undefined);
    assert.equal(outcome(response({ clusterId: 0xbeefn }, 410)), "cluster-id");
    assert.equal(outcome(response({ fingerprint: "y" }, 410)), "fingerprint");
    assert.equal(outcome(admission.checkResponse(3n, handshake({}), 410, true)), "malformed");
  });

  describe("on a member whose log is behind", () => {
    it("keeps accepting the leader while the member replays old member lists that do not include the leader", () => {
      const { admission, request, status } = fixture();
      status.hasLeaderContact = true;
      admission.setPeers([2n, 4n]);
      assert.deepEqual(admission.setPeers([2n, 3n]), []);
      assert.equal(outcome(request({ from: 4n })), "admitted");
    });

    it("accepts a new peer that is not in the member list only while this member has no leader", () => {
      const { request, status, silenceMs } = fixture();
      status.hasLeaderContact = true;
      assert.equal(outcome(request({ from: UNKNOWN }, "host")), "unknown-member");
      status.hasLeaderContact = false;
      assert.equal(outcome(request({ from: UNKNOWN }, "host")), "admitted");
      silenceMs.set(UNKNOWN, 0);
      status.hasLeaderContact = true;
      assert.equal(outcome(request({ from: UNKNOWN }, "host")), "admitted");
    });

    it("rejects an unknown sender from a timeline that a forced recovery has replaced, but not a member that is replaying it", () => {
      const { request } = fixture({ isAncestor: (id) => id === "old" });
      assert.equal(outcome(request({ from: UNKNOWN, timelineId: "old" })), "unknown-member");
      assert.equal(outcome(request({ from: UNKNOWN })), "admitted");
      assert.equal(outcome(request({ timelineId: "old" })), "admitted");
    });

    it("accepts a member whose certificate names an unexpected host while this member has no leader, but not once it has one", () => {
      const { request, status } = fixture();
      assert.equal(outcome(request({}, "host")), "admitted");
      status.hasLeaderContact = true;
      assert.equal(outcome(request({}, "host")), "certificate");
    });

    it("limits how many peers that are not in the member list may be connected at once (provisionalPeersMax)", () => {
      const { request, silenceMs } = fixture();
      for (let i = 0; i < peerLimits.provisionalPeersMax; i++) {
        assert.equal(outcome(request({ from: BigInt(100 + i) })), "admitted");
        silenceMs.set(BigInt(100 + i), 0);
      }
      assert.equal(outcome(request({ from: UNKNOWN })), "unknown-member");
      assert.equal(outcome(request()), "admitted");
      silenceMs.delete(100n);
      assert.equal(outcome(request({ from: UNKNOWN })), "admitted");
    });
  });

  describe("when the sender cannot be verified as a member", () => {
    it("rejects a sender that repeats the process id of a connected peer with another certificate", () => {
      for (const [from, credential, hasLeaderContact, expected] of [
        [2n, "member", true, "certificate"],
        [2n, "member", false, "duplicate-peer"],
        [2n, "host", true, "certificate"],
        [2n, "host", false, "duplicate-peer"],
        [UNKNOWN, "host", true, "unknown-member"],
        [UNKNOWN, "host", false, "duplicate-peer"],
      ] as const) {
        const { request, status, silenceMs } = fixture();
        assert.equal(outcome(request({ from }, credential)), "admitted");
        silenceMs.set(from, 0);
        status.hasLeaderContact = hasLeaderContact;
        assert.equal(
          outcome(request({ from }, "host", "b")),
          expected,
          `${from} ${credential} ${hasLeaderContact}`,
        );
        assert.equal(outcome(request({ from }, credential)), "admitted");
      }
    });

    it("replaces such a sender by the verified member, and does not tell that member that it has a duplicate", () => {
      for (const process of ["first", "invented"]) {
        const { admission, request, silenceMs } = fixture();
        request({ process }, "host", "b");
        silenceMs.set(2n, 0);
        assert.equal(admission.handshakeFor(2n).connectedProcess, "");
        const verdict = request();
        assert.ok(verdict.isAdmitted && verdict.replacesProcess, process);
        assert.equal(outcome(request({ process }, "host", "b")), "duplicate-peer");
      }
    });

    it("rejects a sender with an ordinary client certificate, and keeps this member running whatever the sender claims", () => {
      for (const identity of [{}, { fingerprintOnDisk: undefined }, { isOnlyVoterWithout: () => true }]) {
        for (const from of [2n, UNKNOWN]) {
          for (const fingerprint of ["x", "y"]) {
            const verdict = fixture(identity).request(
              { from, fingerprint, hasLeaderContact: true },
              "client",
            );
            assert.equal(outcome(verdict), "certificate");
          }
        }
      }
    });

    it("does not shut down a member with an empty data directory just because that sender says the member has run before", () => {
      const { request, response } = fixture({ clusterFingerprint: "", fingerprintOnDisk: undefined });
      assert.equal(outcome(request({ from: UNKNOWN })), "data-lost");
      assert.equal(outcome(request({}, "host")), "data-lost");
      assert.equal(outcome(response({}, 101, false)), "data-lost");
      assert.equal(outcome(request()), "data-lost: dataLost");
      assert.equal(outcome(response()), "data-lost: dataLost");
    });

    it("shuts down a member that lost its data if an unknown peer with a leader says so, but only if the peer port trusts every sender", () => {
      const { request } = fixture({ clusterFingerprint: "", fingerprintOnDisk: undefined });
      const successor = { from: UNKNOWN, hasLeaderContact: true };
      assert.equal(outcome(request(successor)), "data-lost: dataLost");
      assert.equal(outcome(request(successor, "host")), "data-lost");
    });

    it("ignores the peer URLs that such a sender announces, and ignores any announced http URL if peer TLS is on", () => {
      const peerUrls = ["http://a:1", "https://b:1"];
      const announced = (verdict: Verdict) => verdict.isAdmitted && verdict.announcedUrls;
      const { request } = fixture({}, { hasPeerTls: true });
      assert.deepEqual(announced(fixture().request({ peerUrls })), peerUrls);
      assert.deepEqual(announced(request({ peerUrls })), ["https://b:1"]);
      assert.deepEqual(announced(request({ peerUrls }, "host")), []);
      assert.deepEqual(announced(request({ peerUrls, from: UNKNOWN })), []);
    });
  });

  describe("on the only voter of a cluster", () => {
    const alone = (identity: Partial<IdentityInfo> = {}, options: Partial<AdmissionOptions> = {}) => {
      const { request, status } = fixture({ isOnlyVoterWithout: () => true, ...identity }, options);
      status.hasLeaderContact = true;
      return (fields: Partial<Handshake>) => outcome(request({ from: UNKNOWN, ...fields }, "host"));
    };

    it("suspends client service if a peer from the same cluster connects but is missing from this member's log", () => {
      assert.equal(alone()({}), "superseded: suspended");
      assert.equal(alone()({ hasReceiverStarted: false }), "unknown-member");
      assert.equal(alone()({ fingerprint: "" }), "unknown-member");
    });

    it("suspends client service if an unknown peer reports another leader, or exits if that peer is trusted and no key was ever written", () => {
      for (const fingerprint of ["x", "junk"]) {
        for (const [isEmpty, credential, expected] of [
          [false, "member", "suspended"],
          [false, "host", "suspended"],
          [true, "host", "suspended"],
          [true, "member", "superseded"],
        ] as const) {
          const { request } = fixture({ isOnlyVoterWithout: () => true, isEmpty });
          const verdict = request({ from: UNKNOWN, fingerprint, hasLeaderContact: true }, credential);
          assert.equal(
            outcome(verdict),
            `superseded: ${expected}`,
            `${fingerprint} ${isEmpty} ${credential}`,
          );
        }
      }
    });

    it("keeps serving clients after --force-new-cluster, unless a peer reports that the old cluster still has a leader", () => {
      const forced = alone({ hasRemovedMembers: true });
      assert.equal(forced({ lastIndex: 99 }), "unknown-member");
      assert.equal(forced({ hasLeaderContact: true }), "superseded: suspended");
    });

    it("suspends client service if it restarted on an empty disk and a peer from its old cluster has a leader or a longer log", () => {
      assert.equal(alone()({ fingerprint: "y" }), "fingerprint");
      assert.equal(alone()({ fingerprint: "y", lastIndex: 11 }), "superseded: suspended");
      assert.equal(alone()({ fingerprint: "y", hasLeaderContact: true }), "superseded: suspended");
      assert.equal(alone({}, { isIdFromFlags: false })({ fingerprint: "y", lastIndex: 11 }), "fingerprint");
    });
  });

  describe("when peers have the same cluster id but the data of another cluster", () => {
    const [second, third] = [2n, 3n].map((from) => ({ from, fingerprint: "y" }));

    it("shuts this member down only after it has connected to a majority of the voters and found that they belong to the other cluster", () => {
      const { request, response } = fixture();
      assert.equal(outcome(response(second)), "fingerprint");
      assert.equal(outcome(response(second)), "fingerprint");
      assert.equal(outcome(request(third)), "fingerprint");
      assert.equal(outcome(response(third, 412, false)), "fingerprint");
      assert.equal(outcome(response(third)), "fingerprint: otherCluster");
    });

    it("keeps this member running if that is known only from an outdated report or about a peer that is currently connected", () => {
      const { response, clock, silenceMs } = fixture();
      response(second);
      clock.advance(peerLimits.foreignReportMsMax);
      assert.equal(outcome(response(third)), "fingerprint");
      silenceMs.set(3n, 0);
      assert.equal(outcome(response(second)), "fingerprint");
    });

    it("keeps this member running if it is still replaying its log, or if it is a learner in a cluster with one voter", () => {
      const replaying = fixture({ isReplayed: false });
      for (const fields of [second, third]) assert.equal(outcome(replaying.response(fields)), "fingerprint");
      const { response, members } = fixture();
      for (const member of members) member.isLearner = member.id !== 2n;
      assert.equal(outcome(response(second)), "fingerprint");
    });
  });

  describe("with two processes that use the same member ID", () => {
    it("accepts the new process of a restarted peer at once if the old process is no longer connected", () => {
      const { request, clock } = fixture();
      request();
      clock.advance(60_000);
      assert.equal(outcome(request({ process: "second" })), "admitted");
    });

    it("rejects the second process until the first one's connection has been silent for a timeout (processSilenceMs)", () => {
      const { admission, request, silenceMs } = fixture();
      request();
      silenceMs.set(2n, peerLimits.processSilenceMs - 1);
      const rejection = request({ process: "second" });
      assert.ok(!rejection.isAdmitted && rejection.rule === "duplicate-peer");
      assert.equal(admission.handshakeFor(2n, rejection).connectedProcess, "first");
      silenceMs.set(2n, peerLimits.processSilenceMs);
      assert.equal(admission.handshakeFor(2n).connectedProcess, "");
      const verdict = request({ process: "second" });
      assert.ok(verdict.isAdmitted && verdict.replacesProcess);
    });

    it("rejects the second process if the first is idle and sends only keepalive pings", () => {
      const { request, silenceMs } = fixture();
      request();
      silenceMs.set(2n, peerLimits.linkHeartbeatMs);
      assert.equal(outcome(request({ process: "second" })), "duplicate-peer");
    });

    it("admits a member that restarts after a power loss before the rejections shut it down", () => {
      const peer = fixture();
      const restarted = fixture();
      peer.request();
      // The connection of the old process stays open, but is silent.
      for (let elapsedMs = 0; ; elapsedMs += peerLimits.redialMsMax) {
        peer.silenceMs.set(2n, elapsedMs);
        if (peer.request({ process: "second" }).isAdmitted) break;
        assert.equal(outcome(restarted.response({ connectedProcess: "first" }, 412)), "duplicate-self");
        restarted.clock.advance(peerLimits.redialMsMax);
      }
    });

    it("does not shut this member down if an unverified sender claims that another process uses this member's id", () => {
      const { request, clock } = fixture();
      for (let elapsedMs = 0; elapsedMs <= 2 * peerLimits.duplicateReportMsMin; elapsedMs += 1_000) {
        assert.equal(outcome(request({ connectedProcess: "other", from: UNKNOWN })), "duplicate-self");
        assert.equal(outcome(request({ connectedProcess: "other" }, "host")), "duplicate-self");
        clock.advance(1_000);
      }
    });

    it("shuts this member down if a peer keeps reporting the other process for long enough (duplicateReportMsMin, duplicateReportGapMsMax)", () => {
      const { response, clock } = fixture();
      const report = () => outcome(response({ connectedProcess: "other" }, 412));
      report();
      clock.advance(peerLimits.duplicateReportGapMsMax + 1);
      for (let elapsedMs = 0; elapsedMs < peerLimits.duplicateReportMsMin; elapsedMs += 1_000) {
        assert.equal(report(), "duplicate-self");
        clock.advance(1_000);
      }
      assert.equal(report(), "duplicate-self: duplicateProcess");
    });
  });
});
