import assert from "node:assert/strict";
import type { Member } from "../../../../src/codec/index.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import {
  alreadyRunningError,
  assertFlagsMatchDataDir,
  contradictsInitialCluster,
} from "../../../../src/server/bootstrap/data-dir-checks.ts";
import type { InitialMember } from "../../../../src/server/config/sections/members.ts";
import { Membership } from "../../../../src/server/state/membership.ts";

const url = (host: number): string => `http://10.0.0.${host}:2380`;
const members = (names: readonly string[]): Member[] =>
  names.map((name, i) => ({
    id: BigInt(i + 1),
    name,
    peerUrls: [url(i + 1)],
    clientUrls: [],
    isLearner: false,
  }));
const three = members(["m1", "m2", "m3"]);

/** Checks the data directory of member 3 against flags that describe `self`. */
function start(self: InitialMember, known: readonly Member[] = three): void {
  assertFlagsMatchDataDir("/data", self, 3n, known);
}

const isWrongDirectoryError = (error: unknown): boolean => {
  assert.ok(error instanceof UsageError, String(error));
  assert.match(error.message, /^\/data is the data directory of member .* the flags describe member/);
  assert.match(error.hint ?? "", /--data-dir/);
  return true;
};

describe("Data directory checks on restart", () => {
  it("fail if the name and peer URL in the flags, taken together, point to a member other than the directory's owner", () => {
    assert.throws(
      () => start({ name: "m2", peerUrls: [url(2)] }),
      /directory of member m3 .* describe member m2 /,
    );
    assert.throws(() => start({ name: "m2", peerUrls: [url(9)] }), isWrongDirectoryError);
    assert.throws(() => start({ name: "new", peerUrls: ["HTTP://10.0.0.2:2380"] }), isWrongDirectoryError);
    const unnamed = members(["default", "default", "default"]);
    assert.throws(() => start({ name: "default", peerUrls: [url(2)] }, unnamed), isWrongDirectoryError);
  });

  it("pass if the name or peer URL in the flags is merely out of date or left at its default", () => {
    start({ name: "m3", peerUrls: [url(3)] });
    start({ name: "m3", peerUrls: [url(9)] });
    // The member has moved, and another member now has its old address.
    start({ name: "m3", peerUrls: [url(2)] });
    start({ name: "new", peerUrls: [url(3)] });
    start({ name: "new", peerUrls: [url(9)] });
    const local = { ...three[0]!, name: "default", peerUrls: ["http://localhost:2380"] };
    start({ name: "default", peerUrls: ["http://localhost:2380"] }, [local, ...three.slice(1)]);
  });

  it("pass if --name is another member's numeric name but the peer URL is this member's own", () => {
    start({ name: "2", peerUrls: [url(3)] }, members(["1", "2", "3"]));
  });

  it("pass with a changed peer URL if this member and another member have the same numeric name", () => {
    start({ name: "3", peerUrls: [url(9)] }, members(["2", "3", "3"]));
  });

  it("report which member is already running if the directory is a copy of that member's directory", () => {
    const { message, hint } = alreadyRunningError("/data", three[2]!, url(3));
    assert.match(message, /member m3 .* is already running at http:\/\/10\.0\.0\.3:2380: \/data is a copy/);
    assert.match(hint ?? "", /metastore member add/);
  });
});

describe("contradictsInitialCluster", () => {
  /** Checks the data directory of member 1 against flags that list `listed`. */
  function contradicts(listed: readonly Member[], known: readonly Member[], removed: bigint[] = []): boolean {
    const membership = new Membership();
    membership.restore({ members: [...known], removed, pendingVoters: [] });
    return contradictsInitialCluster({ self: listed[0]!, members: listed }, 1n, membership);
  }

  it("is true for a member that was started alone and now has the flags of a cluster of three", () => {
    assert.equal(contradicts(three, members(["default"])), true);
  });

  it("is false if the cluster has grown, is growing or has removed members since the flags were written", () => {
    assert.equal(contradicts(three, three), false);
    assert.equal(contradicts(members(["m1"]), three), false);
    assert.equal(contradicts(three, members(["m1", ""])), false);
    assert.equal(contradicts(three, members(["m1"]), [2n, 3n]), false);
  });
});
