import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { Member } from "../../../../src/codec/index.ts";
import {
  decideClusterStart,
  type FetchMembers,
  type RemoteCluster,
} from "../../../../src/server/bootstrap/cluster-bootstrap.ts";
import type { InitialMember, InitialMembers } from "../../../../src/server/config/sections/members.ts";
import { confChangeType, encodeConfChange } from "../../../../src/server/raft/index.ts";
import { usageError } from "../config/config-fixture.ts";

const unreachable: FetchMembers = () => Promise.reject(new Error("connection refused"));

function never(): Promise<RemoteCluster> {
  assert.fail("unexpected request to a peer");
}

/** Returns members n1, n2, ... on these ports. `own` is this member's position, counting from 1. */
function membersOn(ports: readonly number[], own = 1): { self: InitialMember; members: InitialMember[] } {
  const members = ports.map((port, i) => ({ name: `n${i + 1}`, peerUrls: [`http://127.0.0.1:${port}`] }));
  return { self: members[own - 1]!, members };
}

function initial(
  ports: readonly number[],
  own: number,
  state: "new" | "existing",
  token = "etcd-cluster-1",
): InitialMembers {
  return { ...membersOn(ports, own), state, token };
}

function remoteMember(id: bigint, port: number, name = ""): Member {
  return {
    id,
    name,
    peerUrls: [`http://127.0.0.1:${port}`],
    clientUrls: name === "" ? [] : [`http://127.0.0.1:${port + 1000}`],
    isLearner: false,
  };
}

const ports = [24_380, 24_381, 24_382];

describe("decideClusterStart", () => {
  it("uses the cluster id and member id on disk at a restart, without consulting the flags or any peer", async () => {
    for (const state of ["new", "existing"] as const) {
      const onDisk = { clusterId: 7n, memberId: 8n };
      const start = await decideClusterStart({
        initial: initial(ports, 1, state),
        onDisk,
        fetchMembers: never,
      });
      assert.deepEqual(start, { kind: "restart", identity: onDisk });
    }
  });

  it("computes etcd's ids for a single member with default flags", async () => {
    const self = { name: "default", peerUrls: ["http://localhost:2380"] };
    const start = await decideClusterStart({
      initial: { self, members: [self], state: "new", token: "etcd-cluster" },
      onDisk: undefined,
      fetchMembers: never,
    });
    assert.equal(start.identity.memberId, 0x8e9e05c52164694dn);
    assert.equal(start.identity.clusterId, 0xcdf818194e3a8c32n);
    assert.ok(start.kind === "bootstrap");
    assert.equal(start.changes.length, 1);
  });

  it("computes the same ids as etcd 3.4 for a three-member cluster", async () => {
    // Recorded from etcd 3.4.23 with these peer URLs and --initial-cluster-token=etcd-cluster-1.
    const ids = [0x62b0a90d1dbf05en, 0x9cdbedab9482b298n, 0xf726241696771d39n];
    for (const own of [1, 2, 3]) {
      const start = await decideClusterStart({
        initial: initial(ports, own, "new"),
        onDisk: undefined,
        fetchMembers: unreachable,
      });
      assert.ok(start.kind === "bootstrap");
      assert.deepEqual(start.identity, { memberId: ids[own - 1], clusterId: 5875831484075345359n });
      assert.deepEqual(
        start.members.map(({ id }) => id),
        ids,
      );
    }
  });

  it("produces identical initial log entries on all members, regardless of the order in the flags", async () => {
    await fc.assert(
      fc.property(
        fc.uniqueArray(fc.integer({ min: 1, max: 65_535 }), { minLength: 2, maxLength: 7 }),
        fc.iterator(fc.nat()),
        async (given, random) => {
          const members = given.map((port, i) => ({
            name: `n${i}`,
            peerUrls: [`http://a:${port}`, `http://b:${port}`],
          }));
          const logs = await Promise.all(
            members.map(async (own) => {
              const shuffled = members
                .map((member) => ({
                  member:
                    member.name === own.name ? own : { ...member, peerUrls: [...member.peerUrls].reverse() },
                  rank: random.next().value!,
                }))
                .sort((left, right) => left.rank - right.rank)
                .map(({ member }) => member);
              const start = await decideClusterStart({
                initial: { self: own, members: shuffled, state: "new", token: "t" },
                onDisk: undefined,
                fetchMembers: unreachable,
              });
              assert.ok(start.kind === "bootstrap");
              assert.ok(start.changes.every(({ type }) => type === confChangeType.addNode));
              assert.ok(start.changes.some(({ nodeId }) => nodeId === start.identity.memberId));
              return (
                Buffer.concat(start.changes.map(encodeConfChange)).toString("hex") + start.identity.clusterId
              );
            }),
          );
          assert.equal(new Set(logs).size, 1);
        },
      ),
    );
  });

  it("queries the other members' peer URLs but not its own", async () => {
    const queried: (readonly string[])[] = [];
    const fetchMembers: FetchMembers = (urls) => {
      queried.push(urls);
      return unreachable(urls);
    };
    await decideClusterStart({ initial: initial(ports, 2, "new"), onDisk: undefined, fetchMembers });
    assert.deepEqual(queried, [["http://127.0.0.1:24380", "http://127.0.0.1:24382"]]);
  });

  it("bootstraps if other members of the same cluster have already started", async () => {
    const { identity } = await decideClusterStart({
      initial: initial(ports, 1, "new"),
      onDisk: undefined,
      fetchMembers: unreachable,
    });
    const fetchMembers: FetchMembers = () =>
      Promise.resolve({
        clusterId: identity.clusterId,
        members: [remoteMember(identity.memberId, 24_380), remoteMember(0x9cdbedab9482b298n, 24_381, "n2")],
      });
    const again = await decideClusterStart({
      initial: initial(ports, 1, "new"),
      onDisk: undefined,
      fetchMembers,
    });
    assert.deepEqual([again.kind, again.identity], ["bootstrap", identity]);
  });

  it("refuses to start a member with an empty data directory if its peers report that it has run before", async () => {
    const self = remoteMember(0x62b0a90d1dbf05en, 24_380, "n1");
    const members = [self, remoteMember(2n, 24_381, "n2"), remoteMember(3n, 24_382, "n3")];
    for (const state of ["new", "existing"] as const) {
      await assert.rejects(
        decideClusterStart({
          initial: initial(ports, 1, state),
          onDisk: undefined,
          fetchMembers: () => Promise.resolve({ clusterId: 5875831484075345359n, members }),
        }),
        usageError(/member 62b0a90d1dbf05e has already been bootstrapped/),
        state,
      );
    }
  });

  it("explains why this member cannot form a new cluster when its peers are already running one", async () => {
    const { identity } = await decideClusterStart({
      initial: initial(ports, 1, "new"),
      onDisk: undefined,
      fetchMembers: unreachable,
    });
    const two = [remoteMember(7n, 24_381, "n2"), remoteMember(8n, 24_382, "n3")];
    const start = (clusterId: bigint, members: readonly Member[]) =>
      decideClusterStart({
        initial: initial(ports, 1, "new"),
        onDisk: undefined,
        fetchMembers: async () => ({ clusterId, members }),
      });
    // Possible causes: a replacement that reuses a founding member's flags, a missing --join, a different
    // token, or a missing URL.
    for (const clusterId of [identity.clusterId, 0xabcn]) {
      await assert.rejects(start(clusterId, [...two, remoteMember(6n, 24_380)]), (error: unknown) => {
        assert.ok(usageError(/expects this member \(6 at http:\/\/127.0.0.1:24380/)(error));
        const all = "n1=http://127.0.0.1:24380,n2=http://127.0.0.1:24381,n3=http://127.0.0.1:24382";
        const { hint } = error as { hint: string };
        const byNumber =
          "--id=1 --cluster=http://127.0.0.1:24380,http://127.0.0.1:24381,http://127.0.0.1:24382.";
        return hint.endsWith(
          `--initial-cluster-state=existing --initial-cluster=${all}, or with --join ${byNumber}`,
        );
      });
    }
    await assert.rejects(
      start(identity.clusterId, two),
      usageError(/this member was removed: .* has no member at .*24380/),
    );
    // The member's id differs after a replacement or a restore. In both cases it has served before and has
    // lost its data.
    for (const clusterId of [identity.clusterId, 0xabcn]) {
      await assert.rejects(
        start(clusterId, [remoteMember(6n, 24_380, "n1"), ...two]),
        usageError(/member 6 has already been bootstrapped/),
      );
    }
    assert.equal(
      (await start(identity.clusterId, [])).kind,
      "bootstrap",
      "an empty member list means that the peer is bootstrapping too",
    );
  });

  it("reports a cluster ID mismatch with a peer, and says whether the peer's cluster is running or still being formed", async () => {
    const startWithPeer = (members: RemoteCluster["members"]) =>
      decideClusterStart({
        initial: initial(ports, 1, "new"),
        onDisk: undefined,
        fetchMembers: () => Promise.resolve({ clusterId: 0xabcn, members }),
      });
    await assert.rejects(
      startWithPeer([remoteMember(6n, 1, "n6")]),
      usageError(/already form cluster abc, .* cluster 518b259a705e05cf \(cluster ID mismatch\)/),
    );
    for (const waiting of [[], [remoteMember(6n, 1, "")]]) {
      await assert.rejects(startWithPeer(waiting), (error: Error & { hint?: string }) => {
        assert.match(
          error.message,
          /a peer is bootstrapping cluster abc, .* 518b259a705e05cf \(cluster ID mismatch\)/,
        );
        assert.match(error.hint ?? "", /same --initial-cluster and --initial-cluster-token/);
        return true;
      });
    }
  });
});

describe("decideClusterStart, when joining an existing cluster", () => {
  const join = (named: InitialMembers, members: readonly Member[]) =>
    decideClusterStart({
      initial: named,
      onDisk: undefined,
      fetchMembers: () => Promise.resolve({ clusterId: 99n, members }),
    });
  const three = [remoteMember(30n, 24_382), remoteMember(10n, 24_380, "a"), remoteMember(20n, 24_381, "b")];

  it("finds this member's id by its peer URL, even if the member names and --initial-cluster-token differ from the cluster's", async () => {
    const start = await join(initial(ports, 3, "existing", "another token"), three);
    assert.deepEqual(start.identity, { memberId: 30n, clusterId: 99n });
    assert.ok(start.kind === "join");
    assert.deepEqual(start.members.find(({ id }) => id === 20n)?.peerUrls, ["http://127.0.0.1:24381"]);
  });

  it("matches peer URLs regardless of case and order", async () => {
    const self = { name: "c", peerUrls: ["http://Host-B:1", "http://host-a:1"] };
    const other = { name: "x", peerUrls: ["http://127.0.0.1:24380"] };
    const start = await join({ self, members: [other, self], state: "existing", token: "t" }, [
      { ...remoteMember(5n, 0), peerUrls: ["http://host-a:1", "http://host-b:1"] },
      remoteMember(10n, 24_380, "a"),
    ]);
    assert.equal(start.identity.memberId, 5n);
  });

  it("fails if the flags list more or fewer members than the cluster has, and names the extra or missing members", async () => {
    await assert.rejects(
      join(initial([...ports, 24_383], 4, "existing"), three),
      usageError(
        /^member count is unequal: the flags list 4, the cluster has 3; the cluster has no member at http:\/\/127.0.0.1:24383$/,
      ),
    );
    await assert.rejects(
      join(initial([24_380, 24_382], 2, "existing"), three),
      usageError(/member count is unequal: .* do not list member 14 \(http:\/\/127.0.0.1:24381\)/),
    );
  });

  it("fails if the peer URLs in the flags differ from those of the cluster's members", async () => {
    await assert.rejects(
      join(initial([24_380, 24_399, 24_382], 3, "existing"), three),
      usageError(
        /unmatched member: the cluster has no member at http:\/\/127.0.0.1:24399; the flags do not list member 14/,
      ),
    );
  });

  it("queries all peers if the first one to respond does not know the new member yet", async () => {
    const fetchMembers: FetchMembers = (urls) =>
      Promise.resolve({
        clusterId: 99n,
        members: urls.includes("http://127.0.0.1:24380") ? three.slice(1) : three,
      });
    const start = await decideClusterStart({
      initial: initial(ports, 3, "existing"),
      onDisk: undefined,
      fetchMembers,
    });
    assert.deepEqual(start.identity, { memberId: 30n, clusterId: 99n });
  });

  it("fails if one peer reports that this member has served before even though another does not, and ignores responses from other clusters", async () => {
    const more = remoteMember(40n, 24_383, "d");
    const start = (first: readonly Member[], otherId: bigint) =>
      decideClusterStart({
        initial: initial(ports, 3, "existing"),
        onDisk: undefined,
        fetchMembers: async (urls) =>
          urls.includes("http://127.0.0.1:24380")
            ? { clusterId: 99n, members: first }
            : { clusterId: otherId, members: three },
      });
    const served = remoteMember(30n, 24_382, "c");
    await assert.rejects(
      start([served, ...three.slice(1), more], 99n),
      usageError(/member 1e has already been bootstrapped/),
    );
    await assert.rejects(start(three.slice(1), 98n), usageError(/member count is unequal/));
  });

  it("fails if no other member is listed or none responds", async () => {
    await assert.rejects(
      decideClusterStart({ initial: initial([1], 1, "existing"), onDisk: undefined, fetchMembers: never }),
      usageError(/no other member is listed, and the data directory is empty/),
    );
    await assert.rejects(
      decideClusterStart({
        initial: initial(ports, 1, "existing"),
        onDisk: undefined,
        fetchMembers: unreachable,
      }),
      usageError(/could not retrieve cluster information from the given URLs .*: connection refused/),
    );
  });
});
