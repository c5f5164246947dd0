import assert from "node:assert/strict";
import { joinInstructions } from "../../../../src/cli/cluster/join-instructions.ts";
import { loadConfig } from "../../../../src/server/index.ts";

const member = (id: bigint, name: string, ...peerUrls: string[]) => ({
  id,
  name,
  peerUrls,
  clientUrls: [],
  isLearner: false,
});

describe("The instructions for starting a newly added member", () => {
  const added = member(3n, "", "http://10.0.0.3:2380", "http://10.1.0.3:2380");
  const guide = joinInstructions(
    {
      header: { clusterId: 1n, memberId: 1n, revision: 0, raftTerm: 2 },
      member: added,
      members: [member(1n, "n1", "http://10.0.0.1:2380"), member(0xabn, "", "http://10.0.0.2:2380"), added],
    },
    "n3",
  );

  it("list all members with their peer URLs, using the id for a member that has not started", () => {
    assert.deepEqual(guide.environment, {
      ETCD_NAME: "n3",
      ETCD_INITIAL_CLUSTER:
        "n1=http://10.0.0.1:2380,ab=http://10.0.0.2:2380,n3=http://10.0.0.3:2380,n3=http://10.1.0.3:2380",
      ETCD_INITIAL_ADVERTISE_PEER_URLS: "http://10.0.0.3:2380,http://10.1.0.3:2380",
      ETCD_INITIAL_CLUSTER_STATE: "existing",
    });
  });

  it("give a valid server configuration, both as environment variables and as a command line", () => {
    const words = guide.command.split(" ").slice(2);
    const flags = Object.fromEntries(
      words.flatMap((word, i) => (word.startsWith("--") ? [[word.slice(2), words[i + 1]!]] : [])),
    );
    for (const given of [
      { flags, env: {} },
      { flags: {}, env: guide.environment },
    ]) {
      const { peers } = loadConfig({
        ...given,
        readFile: () => assert.fail("no config file should be read"),
      });
      assert.deepEqual([peers.self.name, peers.state, peers.members.length], ["n3", "existing", 3]);
      assert.deepEqual(peers.self.peerUrls, added.peerUrls);
    }
  });

  it("keep the client URL of a replaced member on the same host, and its port on another host", () => {
    const header = { clusterId: 1n, memberId: 1n, revision: 0, raftTerm: 2 };
    const old = { ...member(2n, "n2", "http://10.0.0.2:2380"), clientUrls: ["http://10.9.0.2:4001"] };
    const commandOn = (host: string): string => {
      const successor = member(3n, "", `http://${host}:2380`);
      return joinInstructions({ header, member: successor, members: [successor] }, "n3", old).command;
    };
    assert.match(commandOn("10.0.0.2"), / --listen-client-urls http:\/\/10.9.0.2:4001$/);
    assert.match(commandOn("10.0.0.3"), / --listen-client-urls http:\/\/10.0.0.3:4001$/);
  });

  it("include a note about the storage settings, and about certificates if the peer URLs use https", () => {
    assert.match(guide.note, /--storage and --quota-backend-bytes$/);
    const secured = member(3n, "", "https://10.0.0.3:2380");
    const header = { clusterId: 1n, memberId: 1n, revision: 0, raftTerm: 2 };
    assert.match(
      joinInstructions({ header, member: secured, members: [secured] }, "n3").note,
      /--peer-cert-file/,
    );
  });
});
