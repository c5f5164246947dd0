/** Tests the web console's changes view and its revert in Chromium, against a real member with authentication. */

import assert from "node:assert/strict";
import type { Page, Route } from "playwright-core";
import type { MetaStoreClient } from "../../../src/index.ts";
import type { TestCluster } from "../../../src/testing/index.ts";
import { op, prefix, startCluster } from "./built-package.ts";
import { assertAccessibleInBothThemes, useChromium } from "./chromium.ts";

describe("The web console's changes view", function () {
  this.timeout(180_000);
  const chromium = useChromium();
  let cluster: TestCluster;
  let root: MetaStoreClient;
  let alice: MetaStoreClient;
  let bob: MetaStoreClient;
  let page: Page;
  before(async () => {
    cluster = await startCluster({ members: 1, flags: { "bcrypt-cost": 4 } });
    const { auth } = cluster.connect();
    for (const name of ["root", "shop"]) await auth.roleAdd(name);
    await auth.roleGrantPermission("shop", "readWrite", prefix("shop/"));
    for (const name of ["root", "alice", "bob", "carol"]) {
      await auth.userAdd(name, `${name}-secret`);
      await auth.userGrantRole(name, name === "root" ? "root" : "shop");
    }
    await auth.enable();
    const connect = (name: string) => cluster.connect({ user: { name, password: `${name}-secret` } });
    [root, alice, bob] = [connect("root"), connect("alice"), connect("bob")];
  });
  after(() => cluster?.close());

  async function open(path: string, user = "carol", width = 1440): Promise<void> {
    page = await chromium.open(`http://${cluster.endpoints[0]}/ui/${path}`, {
      viewport: { width, height: 900 },
    });
    await page.getByLabel("User name").fill(user);
    await page.getByLabel("Password").fill(`${user}-secret`);
    await page.keyboard.press("Enter");
  }
  const button = (name: string) => page.getByRole("button", { name, exact: true });
  const entry = (revision: number) =>
    page.getByRole("article", { name: `Revision ${revision}`, exact: true });
  const says = (text: string | RegExp) => page.getByRole("dialog").getByText(text).waitFor();
  const plan = async () =>
    (await page.getByRole("list", { name: "Plan" }).getByRole("listitem").allTextContents()).join(", ");
  const stored = async (under: string) =>
    (await root.kv.range(prefix(under))).kvs.map(
      ({ key, value }) => `${key.toString().slice(under.length)}=${value}`,
    );

  /** Writes the keys with the value "old", lets alice delete them, and returns the revision of the deletion. */
  async function lose(under: string, names: readonly string[]): Promise<number> {
    await Promise.all(names.map((name) => root.kv.put(under + name, "old")));
    return (await alice.kv.delete(prefix(under))).header.revision;
  }
  async function openRevert(under: string, revision: number, user?: string): Promise<void> {
    await open(`changes?prefix=${under}`, user);
    await page.getByRole("switch").click();
    await startRevert(revision);
  }
  const startRevert = (revision: number) => entry(revision).getByRole("button", { name: "Revert…" }).click();
  const onWrite = (handle: (route: Route) => Promise<unknown>) => page.route(/\/v1\/txn/, handle);
  /** Checks that the dialog gives a reason and the command, and offers no write. Then closes the dialog. */
  async function assertCommand(reason: string, args: string): Promise<void> {
    await says(reason);
    assert.equal(await page.locator(".command").innerText(), `metastore revert ${args}`);
    assert.deepEqual(await page.getByRole("dialog").getByRole("button").allInnerTexts(), ["Close"]);
    await button("Close").click();
  }

  it("finds who deleted a prefix and reverts it, and lists the changes to a key with a lease", async () => {
    const { id: lease } = await root.leases.grant(600);
    for (const name of ["db", "flags"]) await root.kv.put(`shop/config/${name}`, `old ${name}`);
    const { revision } = (await alice.kv.delete(prefix("shop/config/"), { note: "clean up staging" })).header;
    await open("keys?prefix=shop/config/");
    await page.getByRole("link", { name: "Look for deleted keys" }).click();
    assert.match(await entry(revision).innerText(), /^Deleted 2 keys by alice.*clean up staging/s);

    await bob.kv.put("shop/config/lock", "held", { lease });
    await button("All").click();
    await entry(revision + 1).waitFor();
    await entry(revision).getByRole("button", { name: "Show diffs" }).click();
    await entry(revision).getByText("old flags").waitFor();
    assert.equal(await button("Revert…").count(), 0, "the console opens read-only");
    await assertAccessibleInBothThemes(page);

    await page.getByRole("switch").click();
    await startRevert(revision + 1);
    await says("has or had a lease");
    await assertAccessibleInBothThemes(page);
    await assertCommand("has or had a lease", `${revision + 1} shop/config/`);
    await startRevert(revision);
    await says("If the revision changed other keys, they stay as they are.");
    assert.equal(await plan(), "create shop/config/db, create shop/config/flags");
    await assertAccessibleInBothThemes(page);

    await button("Revert 2 keys").click();
    await says(`Reverted 2 keys in revision ${revision + 2}.`);
    assert.deepEqual(await stored("shop/config/"), ["db=old db", "flags=old flags", "lock=held"]);
    await button("Close").click();
    assert.match(
      await entry(revision + 2).innerText(),
      new RegExp(`by carol.*Revert revision ${revision}`, "s"),
    );
  });

  it("restores a binary value and deletes a created key, and leaves out the keys outside the prefix", async () => {
    const binary = Buffer.from([0xff, 0, 0xfe]);
    await root.kv.put("shop/mixed/a", binary);
    const txn = await root.txn({
      then: ["shop/mixed/a", "shop/mixed/b", "elsewhere"].map((key) => op.put(key, "new")),
    });
    await openRevert("shop/mixed/", txn.header.revision, "root");
    await says("It leaves out 1 key that the revision changed elsewhere.");
    assert.equal(await plan(), "overwrite shop/mixed/a, delete shop/mixed/b");
    await button("Revert 2 keys").click();
    await says("Reverted 2 keys");
    assert.deepEqual(
      (await root.kv.range(prefix("shop/mixed/"))).kvs.map(({ value }) => value),
      [binary],
    );
    assert.deepEqual(await stored("elsewhere"), ["=new"]);
  });

  it("writes nothing and gives the command if a key is created and deleted again after the plan", async () => {
    const revision = await lose("shop/again/", ["a", "b"]);
    await openRevert("shop/again/", revision);
    await button("Revert 2 keys").waitFor();
    await bob.kv.put("shop/again/a", "briefly");
    await bob.kv.delete("shop/again/a");
    await button("Revert 2 keys").click();
    await assertCommand("changed again", `${revision} shop/again/`);
    assert.deepEqual(await stored("shop/again/"), []);
  });

  it("writes nothing and gives the command if a key changes while the transaction is on its way", async () => {
    const revision = await lose("shop/race/", ["a", "b"]);
    await openRevert("shop/race/", revision);
    await onWrite((route) => bob.kv.put("shop/race/b", "theirs").then(() => route.continue()));
    await button("Revert 2 keys").click();
    await assertCommand("changed again", `${revision} shop/race/`);
    assert.deepEqual(await stored("shop/race/"), ["b=theirs"]);
  });

  for (const [name, condition, finish] of [
    ["lost", "its response is lost", (route: Route) => route.abort()],
    ["resent", "a resent copy is rejected", (route: Route) => route.continue()],
  ] as const) {
    it(`reports an applied revert as not confirmed, and lists it, if ${condition}`, async () => {
      const revision = await lose(`shop/${name}/`, ["a"]);
      await openRevert(`shop/${name}/`, revision);
      await onWrite((route) => route.fetch().then(() => finish(route)));
      await button("Revert 1 key").click();
      await says("The revert was not confirmed.");
      await button("Close").click();
      await entry(revision + 1)
        .getByText(`Revert revision ${revision}`)
        .waitFor();
    });
  }

  it("shows an author's note as text, sends the note of an edit, and rejects one that is too long", async () => {
    const note = "<img src=x onerror=alert(1)> 100% é";
    await alice.kv.put("shop/note", "v", { note: "a\u202eb" });
    await open("keys?key=shop/note&tab=history", "carol", 390);
    await page.getByText("a\\u{202e}b").waitFor();
    await page.getByRole("switch").click();
    await button("Delete").click();
    const dialog = page.getByRole("dialog");
    await dialog.getByLabel("Note").fill("é".repeat(101));
    await says("the limit is 200");
    assert.ok(await dialog.getByRole("button", { name: "Delete" }).isDisabled());
    await dialog.getByLabel("Note").fill(note);
    await dialog.getByRole("button", { name: "Delete" }).click();
    await page.getByRole("link", { name: `by carol ${note}` }).waitFor();
    await page.getByRole("link", { name: "Changes", exact: true }).click();
    await page.getByRole("article").getByText(note).waitFor();
    await page.getByText("Your roles limit this list to shop/.").waitFor();
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390);
  });

  it("gives the command for a revision with too many keys or bytes, and reverts a compacted one", async () => {
    const under = "shop/it's largé/";
    const quoted = "'shop/it'\\''s larg\\xc3\\xa9/'";
    for (const name of ["a", "b"]) await root.kv.put(under + name, "v".repeat(800_000));
    const large = await lose(under, []);
    await openRevert(under, large);
    await assertCommand("does not fit in one transaction", `${large} ${quoted}`);

    const many = await lose(
      under,
      Array.from({ length: 129 }, (_, i) => `${i}`),
    );
    const small = await lose(under, ["c"]);
    await button("Deletions").click();
    await startRevert(many);
    await assertCommand("does not fit in one transaction", `${many} ${quoted}`);

    await root.kv.compact(small);
    await startRevert(small);
    await button("Revert 1 key").click();
    await says("Reverted 1 key");
    assert.deepEqual(await stored(under), ["c=old"]);
  });

  it("says where the history ends, and gives the command for a revision that is no longer kept", async () => {
    await using plain = await startCluster({ members: 1, flags: { "change-log-retention": "0" } });
    const { kv } = plain.connect();
    await kv.put("k", "old");
    const { revision } = (await kv.delete("k")).header;
    page = await chromium.open(`http://${plain.endpoints[0]}/ui/changes`);
    await page.getByRole("switch").click();
    await entry(revision).waitFor();
    await kv.compact(revision);
    await startRevert(revision);
    await assertCommand("no longer has the earlier values", `${revision}`);
    await button("Refresh").click();
    await page.getByText(`Changes before revision ${revision + 1} are no longer kept`).waitFor();
  });

  it("names each gap and excluded prefix once, also after it has loaded a later page", async () => {
    await open("changes");
    const omissions = { gaps: [{ from: 50, to: 60 }], excluded: [{ key: "shop/busy/" }] };
    await page.route(/\/v1\/changes/, (route) => {
      const isFirst = !route.request().url().includes("before=");
      const rest = isFirst
        ? { ...omissions, next: 55 }
        : { excluded: omissions.excluded, compactRevision: 7 };
      return route.fulfill({ json: { revision: 99, revisions: [], ...rest } });
    });
    await button("Refresh").click();
    await page.getByText("Changes before revision 7 are no longer kept").waitFor();
    await page.getByText("change log lacks revisions 50 to 60.").waitFor();
    await page.getByText("does not keep the compacted changes under shop/busy/").waitFor();
  });

  it("gives the command if the transaction exceeds the member's limit", async () => {
    await using small = await startCluster({ members: 1, flags: { "max-txn-ops": 2 } });
    const { kv } = small.connect();
    for (const key of ["k/a", "k/b", "k/c"]) await kv.put(key, "old");
    const { revision } = (await kv.delete(prefix("k/"))).header;
    page = await chromium.open(`http://${small.endpoints[0]}/ui/changes?filter=deletions`);
    await page.getByRole("switch").click();
    await button("Revert…").click();
    await button("Revert 3 keys").click();
    await assertCommand("does not fit in one transaction", `${revision}`);
  });
});
