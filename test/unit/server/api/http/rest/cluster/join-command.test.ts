import assert from "node:assert/strict";
import { joinCommand } from "../../../../../../../src/server/api/http/rest/cluster/member-routes.ts";
import { load } from "../../../../config/config-fixture.ts";

function member(id: bigint, name: string) {
  return { id, name, peerUrls: [`http://10.0.0.${id}:2380`], clientUrls: [], isLearner: false };
}

describe("The command line that is suggested for starting a newly added member", () => {
  it("gives the new member the right name and peer URL, even if the existing members' names are not consecutive numbers", () => {
    for (const [names, number] of [
      [["1", "2", "3"], "4"],
      [["1", "3"], "4"],
      [["10", "9", "2"], "11"],
      [["default"], "2"],
      [["n1", "n2"], "1"],
      [["2", "3"], "1"],
    ] as [string[], string][]) {
      const added = member(99n, "");
      const members = [added, ...names.map((name, i) => member(BigInt(i + 1), name))];
      const args = joinCommand(number, added.id, members).split(" ").slice(2);
      const flags = Object.fromEntries(
        args.flatMap((arg, i) =>
          arg.startsWith("--") ? [[arg.slice(2), arg === "--join" ? true : args[i + 1]!]] : [],
        ),
      );
      const { peers } = load({ flags });
      assert.deepEqual(peers.self, { name: number, peerUrls: added.peerUrls }, args.join(" "));
      assert.equal(peers.state, "existing");
      assert.equal(peers.members.length, members.length);
    }
  });
});
