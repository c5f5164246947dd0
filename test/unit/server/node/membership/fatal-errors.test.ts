import assert from "node:assert/strict";
import {
  leftFromOtherCluster,
  removedFromCluster,
  startedBefore,
} from "../../../../../src/server/node/membership/fatal-errors.ts";

describe("Why a member must not go on", () => {
  const member = { id: 0xabn, name: "", peerUrls: ["http://a:1"], clientUrls: [], isLearner: false };

  it("names the member, and the next command to type", () => {
    const lost = startedBefore(member);
    assert.match(lost.message, /member ab has already been bootstrapped/);
    assert.match(lost.hint ?? "", /metastore member replace ab --name NAME --peer-urls http:\/\/a:1/);
    assert.match(leftFromOtherCluster([member]).message, /most members form \(http:\/\/a:1\)/);
    assert.match(removedFromCluster().hint ?? "", /metastore member add/);
  });
});
