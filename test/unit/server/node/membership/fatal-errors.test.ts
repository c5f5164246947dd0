import assert from "node:assert/strict";
import {
  dataLostError,
  otherClusterError,
  removedError,
} from "../../../../../src/server/node/membership/fatal-errors.ts";

describe("Fatal membership errors", () => {
  const member = { id: 0xabn, name: "", peerUrls: ["http://a:1"], clientUrls: [], isLearner: false };

  it("name the affected members, the command to recover, or both", () => {
    const lost = dataLostError(member);
    assert.match(lost.message, /member ab has already been bootstrapped/);
    assert.match(lost.hint ?? "", /metastore member replace ab --name NAME --peer-urls http:\/\/a:1/);
    assert.match(otherClusterError([member]).message, /majority of the voting members \(http:\/\/a:1\)/);
    assert.match(removedError().hint ?? "", /metastore member add/);
  });
});
