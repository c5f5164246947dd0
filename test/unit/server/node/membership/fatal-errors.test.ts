import assert from "node:assert/strict";
import {
  dataLostError,
  otherClusterError,
  removedError,
} from "../../../../../src/server/node/membership/fatal-errors.ts";

describe("Why a member must not go on", () => {
  const member = { id: 0xabn, name: "", peerUrls: ["http://a:1"], clientUrls: [], isLearner: false };

  it("names the member, and the next command to type", () => {
    const lost = dataLostError(member);
    assert.match(lost.message, /member ab has already been bootstrapped/);
    assert.match(lost.hint ?? "", /metastore member replace ab --name NAME --peer-urls http:\/\/a:1/);
    assert.match(otherClusterError([member]).message, /most members form \(http:\/\/a:1\)/);
    assert.match(removedError().hint ?? "", /metastore member add/);
  });
});
