import assert from "node:assert/strict";
import { silentLogger } from "../../../../../src/lib/logger.ts";
import { NoQuorumWarning } from "../../../../../src/server/node/leader/no-quorum-warning.ts";
import { SimClock } from "../../../../simulation/environment/clock.ts";
import { partialNode } from "../../../../support/partial-node.ts";

const members = [1n, 2n, 3n].map((id) => ({
  id,
  name: `m${id}`,
  clientUrls: [],
  isLearner: false,
  peerUrls: [`http://h:${id}`],
}));

describe("NoQuorumWarning", () => {
  const clock = new SimClock();
  const logged: { text: string; missing: unknown }[] = [];
  const connected = new Set<bigint>();
  const raft = { leader: 2n };
  const node = partialNode({
    clock,
    log: { ...silentLogger, warn: (text, fields) => logged.push({ text, missing: fields?.["missing"] }) },
    raft,
    state: { membership: { list: () => members } },
    network: { connectedSinceMs: (id) => (connected.has(id) ? 0 : undefined) },
  });
  const warning = new NoQuorumWarning(node);
  const pass = (durationMs: number): number => {
    logged.length = 0;
    for (let ms = 0; ms < durationMs; ms += 100) {
      clock.advance(100);
      warning.tick();
    }
    return logged.length;
  };

  it("logs the unreachable members and the recovery options every ten seconds without a quorum", () => {
    assert.equal(pass(30_000), 0, "no warning while there is a leader");
    raft.leader = 0n;
    assert.equal(pass(9_900), 0, "no warning in the first ten seconds");
    assert.equal(pass(30_000), 3);
    assert.match(logged[0]!.text, /^no quorum: 2 of 3 voting members are needed, and 1 can be reached\./);
    assert.match(
      logged[0]!.text,
      /--force-new-cluster, or save its data with "metastore snapshot save FILE --data-dir DIR"$/,
    );
    assert.deepEqual(logged[0]!.missing, ["m2 at http://h:2", "m3 at http://h:3"]);
    connected.add(3n);
    assert.equal(pass(30_000), 0, "no warning while a quorum is reachable");
  });
});
