/** Tests the model of the web console's key tree, and what it derives from a user's permissions. */

import assert from "node:assert/strict";
import type { Identity } from "../../../../../src/lib/api/rest-types.ts";
import { isAllowed, rootOf, watchScope } from "../../../../../src/web-console/keys/model/access.ts";
import { type List, Tree } from "../../../../../src/web-console/keys/model/tree.ts";

const folder = (path: string) => ({ path, isFolder: true });
const key = (path: string) => ({ path, isFolder: false });

describe("The web console's key tree", () => {
  let keys: string[];
  let requests: (string | undefined)[];
  let failure: Error | undefined;
  let tree: Tree;
  const list: List = async (_prefix, after) => {
    requests.push(after);
    if (failure !== undefined) throw failure;
    const rest = keys.filter((path) => path > (after ?? ""));
    return { entries: rest.slice(0, 3).map(key), hasMore: rest.length > 3, count: rest.length };
  };
  const shown = () => tree.rows.map(({ entry }) => entry?.path ?? "…").join("");
  async function show(first: number, end: number): Promise<void> {
    requests = [];
    while (await tree.sync(first, end));
  }
  beforeEach(() => {
    [keys, requests, failure, tree] = [[..."abcdefghijkl"], [], undefined, new Tree(list, "")];
  });

  it("loads pages only as far as the rows on the screen", async () => {
    await show(0, 5);
    assert.equal(shown(), "abcdef…");
  });

  it("refreshes only the rows on the screen after a change, and the others when they become visible", async () => {
    await show(0, 20);
    keys = [..."acdefgijkl"];
    tree.invalidate();
    await show(6, 8);
    assert.deepEqual([shown(), requests], ["abcdefgijkl", ["f"]]);
    await show(0, 20);
    assert.equal(shown(), "acdefgijkl");
  });

  it("skips to a key beyond the first page, still counts all keys, and returns to the start on request", async () => {
    tree.reveal("h");
    await show(0, 4);
    assert.deepEqual([shown(), tree.root.count], ["…hij…", 12]);
    keys = [..."abhhijkl"].with(3, "hh");
    tree.invalidate();
    await show(0, 4);
    assert.deepEqual([shown(), tree.root.count], ["…hhhij…", 8]);
    tree.rewind(tree.rows[0]!);
    await show(0, 3);
    assert.equal(shown(), "abh…");
  });

  it("shows the start of a folder if it has no key at or after the selected one", async () => {
    tree.reveal("z");
    await show(0, 3);
    assert.equal(shown(), "abc…");
  });

  it("reads again if a change arrives during a listing", async () => {
    keys = ["a"];
    const listing = tree.sync(0, 5);
    keys = ["a", "b"];
    tree.invalidate("b");
    await listing;
    await show(0, 5);
    assert.equal(shown(), "ab");
  });

  it("expands a folder that has no siblings, until the user collapses it", async () => {
    const contents: Record<string, string[]> = { "": ["/"], "/": ["/a/"], "/a/": ["/a/b/", "/a/c/"] };
    tree = new Tree(
      async (prefix) => ({ entries: contents[prefix]!.map(folder), hasMore: false, count: 2 }),
      "",
    );
    const paths = () => tree.rows.map(({ entry }) => entry?.path);
    await show(0, 9);
    assert.deepEqual(paths(), ["/", "/a/", "/a/b/", "/a/c/"]);
    tree.setExpanded("/", false);
    tree.invalidate();
    await show(0, 9);
    assert.deepEqual(paths(), ["/"]);
  });

  it("retries a failed listing of a folder only after the folder is marked as stale", async () => {
    failure = new Error("no leader");
    await show(0, 2);
    assert.deepEqual([tree.root.error, requests.length], [failure, 1]);
    failure = undefined;
    tree.invalidate();
    await show(0, 2);
    assert.deepEqual([tree.root.error, shown()], [undefined, "abc…"]);
  });
});

describe("The web console's use of permissions", () => {
  const identity: Identity = {
    authEnabled: true,
    user: "ann",
    isRoot: false,
    roles: [],
    permissions: [
      { access: "read", match: "key", key: "motd" },
      { access: "readwrite", match: "prefix", key: "app/web/" },
      { access: "read", match: "prefix", key: "app/" },
      { access: "write", match: "prefix", key: "inbox/" },
      { access: "read", match: "range", key: "x", end: { key: "xm" } },
      { access: "read", match: "range", key: "xm", end: { key: "y" } },
    ],
  };

  it("shows the keys and prefixes that the user may read as the top level of the key tree", () => {
    assert.deepEqual(rootOf(identity, ""), [folder("app/"), key("motd")]);
    assert.deepEqual(rootOf(identity, "ap"), [folder("app/")]);
    assert.equal(rootOf(identity, "app/w"), "app/w");
  });

  it("combines adjacent ranges, and distinguishes reading from writing", () => {
    assert.equal(isAllowed(identity, "read", folder("x")), true);
    assert.equal(isAllowed(identity, "read", folder("motd")), false);
    assert.equal(isAllowed(identity, "write", key("app/web/a")), true);
    assert.equal(isAllowed(identity, "write", key("app/a")), false);
  });

  it("watches a readable prefix that contains the selected key, or else only that key", () => {
    const tree = [folder("app/"), key("motd")];
    assert.deepEqual(watchScope(identity, tree, key("app/a")), folder("app/"));
    assert.deepEqual(watchScope(identity, tree, key("motd")), key("motd"));
    assert.deepEqual(
      watchScope({ ...identity, isRoot: true }, [folder("app/x")], key("app/a")),
      folder("app/"),
    );
  });
});
