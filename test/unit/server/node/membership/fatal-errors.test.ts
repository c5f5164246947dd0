import assert from "node:assert/strict";
import {
  dataLostError,
  otherClusterError,
  removedError,
} from "../../../../../src/server/node/membership/fatal-errors.ts";

describe("The membership errors that stop a server", () => {
  const member = { id: 0xabn, name: "", peerUrls: ["http://a:1"], clientUrls: [], isLearner: false };

  it("tell the operator which members are affected or which command to run", () => {
    const lost = dataLostError(member);
    assert.match(lost.message, /member ab has already been bootstrapped/);
    assert.match(lost.hint ?? "", /metastore member replace ab --name NAME --peer-urls http:\/\/a:1/);
    assert.match(otherClusterError([member]).message, /majority of the voting members \(http:\/\/a:1\)/);
    assert.match(removedError().hint ?? "", /metastore member add/);
  });
});
