import assert from "node:assert/strict";
import type { Member } from "../../../../src/codec/index.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import {
  alreadyRunningError,
  assertFlagsMatchDataDir,
} from "../../../../src/server/bootstrap/data-dir-checks.ts";
import type { InitialMember } from "../../../../src/server/config/sections/members.ts";

const url = (host: number): string => `http://10.0.0.${host}:2380`;
const members = (names: readonly string[]): Member[] =>
  names.map((name, i) => ({
    ...{ id: BigInt(i + 1), name, peerUrls: [url(i + 1)] },
    ...{ clientUrls: [], isLearner: false },
  }));
const three = members(["m1", "m2", "m3"]);

/** The directory of member 3 is started with these flags. */
function start(self: InitialMember, known: readonly Member[] = three): void {
  assertFlagsMatchDataDir("/data", self, 3n, known);
}

const refused = (error: unknown): boolean => {
  assert.ok(error instanceof UsageError, String(error));
  assert.match(error.message, /^\/data is the data directory of member .* the flags are those of member/);
  assert.match(error.hint ?? "", /--data-dir/);
  return true;
};

describe("The data directory of a member that starts again", () => {
  it("is refused with the flags of another member, by its name or by its peer URL", () => {
    assert.throws(
      () => start({ name: "m2", peerUrls: [url(2)] }),
      /directory of member m3 .* those of member m2 /,
    );
    assert.throws(() => start({ name: "m2", peerUrls: [url(9)] }), refused);
    assert.throws(() => start({ name: "new", peerUrls: ["HTTP://10.0.0.2:2380"] }), refused);
    const unnamed = members(["default", "default", "default"]);
    assert.throws(() => start({ name: "default", peerUrls: [url(2)] }, unnamed), refused);
  });

  it("is taken with flags that are merely old, or that say nothing", () => {
    start({ name: "m3", peerUrls: [url(3)] });
    start({ name: "m3", peerUrls: [url(9)] });
    // It was moved, and another member has its old address by now.
    start({ name: "m3", peerUrls: [url(2)] });
    start({ name: "new", peerUrls: [url(3)] });
    start({ name: "new", peerUrls: [url(9)] });
    const local = { ...three[0]!, name: "default", peerUrls: ["http://localhost:2380"] };
    start({ name: "default", peerUrls: ["http://localhost:2380"] }, [local, ...three.slice(1)]);
  });

  it("is taken with the number that another one had before a member between them went", () => {
    start({ name: "2", peerUrls: [url(3)] }, members(["1", "2", "3"]));
  });

  it("is taken where it has moved and two members have its number: the first one went, and a new one was the third then", () => {
    start({ name: "3", peerUrls: [url(9)] }, members(["2", "3", "3"]));
  });

  it("is told by name where it is a copy", () => {
    const { message, hint } = alreadyRunningError("/data", three[2]!, url(3));
    assert.match(message, /member m3 .* runs already, at http:\/\/10\.0\.0\.3:2380: \/data is a copy/);
    assert.match(hint ?? "", /metastore member add/);
  });
});
