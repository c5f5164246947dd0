import assert from "node:assert/strict";
import type { userInfo } from "node:os";
import { localAuthor } from "../../../../src/cli/framework/local-author.ts";

describe("localAuthor", () => {
  const systemOf = (username: string, host: string) => ({
    hostname: () => host,
    userInfo: (() => ({ username })) as typeof userInfo,
  });

  it("joins the user and the host", () => {
    assert.equal(localAuthor(systemOf("alice", "laptop")), "alice@laptop");
  });

  it("truncates a long name without splitting a character", () => {
    assert.equal(localAuthor(systemOf("al", "é".repeat(40))), `al@${"é".repeat(30)}`);
  });

  it("uses the user ID if the user has no name", () => {
    const system = { hostname: () => "pod", userInfo: () => assert.fail("no entry in /etc/passwd") };
    assert.match(localAuthor(system), /^(\d+|unknown)@pod$/);
  });
});
