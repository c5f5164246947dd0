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
  const group = (name: string) => page.getByRole("region", { name }).locator(".key-text").allInnerTexts();
  const stored = async (under: string) =>
    (await root.kv.range(prefix(under))).kvs.map(
      ({ key, value }) => `${key.toString().slice(under.length)}=${value}`,
    );

  /** Writes the keys with the value "old", lets alice delete them, and returns the revision of the deletion. */
  async function lose(under: string, names: readonly string[]): Promise<number> {
    await Promise.all(names.map((name) => root.kv.put(under + name, "old")));
    return (await alice.kv.delete(prefix(under))).header.revision;
  }
  async function openPlan(under: string, revision: number, user?: string): Promise<void> {
    await open(`changes?prefix=${under}`, user);
    await page.getByRole("switch").click();
    await entry(revision).getByRole("button", { name: "Revert…" }).click();
    await page.getByLabel("Note").waitFor();
  }
  /** Intercepts the transactions that write. `handle` gets their number, starting at 1. */
  async function onWrite(handle: (route: Route, count: number) => Promise<unknown>): Promise<void> {
    let count = 0;
    await page.route(/\/v1\/txn/, (route) =>
      "if" in route.request().postDataJSON() ? handle(route, ++count) : route.continue(),
    );
  }

  it("finds who deleted a prefix and reverts it, but keeps a later hotfix, a held lock and a heartbeat", async () => {
    const { id: lease } = await root.leases.grant(600);
    for (const name of ["db", "flags", "limits", "retired"])
      await root.kv.put(`shop/config/${name}`, `old ${name}`);
    await root.kv.put("shop/config/alive", "0", { lease });
    const { revision } = (await alice.kv.delete(prefix("shop/config/"), { note: "clean up staging" })).header;
    await open("keys?prefix=shop/config/");
    await page.getByRole("link", { name: "Look for deleted keys" }).click();
    await entry(revision).waitFor();

    await bob.kv.put("shop/config/limits", "hotfix", { note: "OPS-112" });
    await bob.kv.put("shop/config/retired", "back");
    await bob.kv.delete("shop/config/retired");
    await bob.kv.put("shop/config/lock", "held", { lease });
    for (let beat = 1; beat <= 40; beat++) await bob.kv.put("shop/config/alive", `${beat}`, { lease });
    await button("Without leases").click();
    await page.getByText("OPS-112").waitFor();
    assert.match(
      await page.getByRole("article").nth(3).innerText(),
      /^Deleted 5 keys by alice.*clean up staging/s,
    );
    await entry(revision).getByRole("button", { name: "Show diffs" }).click();
    await entry(revision).getByText("old flags").waitFor();
    assert.equal(await button("Revert…").count(), 0, "the console opens read-only");
    await assertAccessibleInBothThemes(page);

    await page.getByRole("switch").click();
    await entry(revision).getByRole("button", { name: "Revert…" }).click();
    await says("The revert is one transaction.");
    await says("If the revision changed other keys, they stay as they are.");
    assert.deepEqual(await group("To create"), ["shop/config/db", "shop/config/flags"]);
    assert.deepEqual(await group("Conflict"), ["shop/config/limits", "shop/config/retired"]);
    assert.deepEqual(await group("Has a lease"), ["shop/config/alive"]);
    await says(/^written at revision \d+ by bob$/);
    await assertAccessibleInBothThemes(page);

    const { revision: last } = (await bob.kv.put("shop/config/alive", "41", { lease })).header;
    await button("Revert 2 keys").click();
    await says(`Reverted 2 keys in revision ${last + 1}. Skipped 3 keys.`);
    const expected = ["alive=41", "db=old db", "flags=old flags", "limits=hotfix", "lock=held"];
    assert.deepEqual(await stored("shop/config/"), expected);
    await button("Close").click();
    assert.match(await entry(last + 1).innerText(), new RegExp(`by carol.*Revert revision ${revision}`, "s"));
  });

  it("restores a binary value and deletes a created key, and leaves out the keys outside the prefix", async () => {
    const binary = Buffer.from([0xff, 0, 0xfe]);
    await root.kv.put("shop/mixed/a", binary);
    const txn = await root.kv.commit({
      compare: [],
      success: ["shop/mixed/a", "shop/mixed/b", "elsewhere"].map((key) => op.put(key, "new")),
      failure: [],
    });
    await openPlan("shop/mixed/", txn.header.revision, "root");
    await says("It leaves out 1 key that the revision changed elsewhere.");
    assert.deepEqual(
      [await group("To overwrite"), await group("To delete")],
      [["shop/mixed/a"], ["shop/mixed/b"]],
    );
    await button("Revert 2 keys").click();
    await says("Reverted 2 keys");
    assert.deepEqual(
      (await root.kv.range(prefix("shop/mixed/"))).kvs.map(({ value }) => value),
      [binary],
    );
    assert.deepEqual(await stored("elsewhere"), ["=new"]);
  });

  it("writes nothing and shows the new plan if a key changes between the plan and the write", async () => {
    await openPlan("shop/race/", await lose("shop/race/", ["a", "b", "c"]));
    await bob.kv.put("shop/race/a", "briefly");
    await bob.kv.delete("shop/race/a");
    await button("Revert 3 keys").click();
    await says("The plan has changed.");
    assert.deepEqual(await group("Conflict"), ["shop/race/a"]);

    await onWrite(async (route, count) => {
      if (count === 1) await bob.kv.put("shop/race/b", "theirs");
      await route.continue();
    });
    await button("Revert 2 keys").click();
    await button("Revert 1 key").waitFor();
    assert.deepEqual(await stored("shop/race/"), ["b=theirs"]);
    await button("Revert 1 key").click();
    await says("Reverted 1 key");
    assert.deepEqual(await stored("shop/race/"), ["b=theirs", "c=old"]);
  });

  it("recognizes its applied write behind a rejection, and keeps a deletion that followed it", async () => {
    const revision = await lose("shop/resent/", ["a"]);
    await openPlan("shop/resent/", revision);
    await onWrite(async (route) => {
      await route.fetch();
      const response = await route.fetch();
      await bob.kv.delete("shop/resent/a");
      await route.fulfill({ response });
    });
    await button("Revert 1 key").click();
    await says(`Reverted 1 key in revision ${revision + 1}.`);
    assert.deepEqual(await stored("shop/resent/"), []);
  });

  it("reports an unknown outcome for a write without a response, and finds the write if it arrives late", async () => {
    const revision = await lose("shop/late/", ["a", "b"]);
    await openPlan("shop/late/", revision);
    let deliver!: () => Promise<unknown>;
    await onWrite((route) => {
      deliver = () => page.request.fetch(route.request());
      return route.abort();
    });
    await button("Revert 2 keys").click();
    await says("The outcome for 2 keys is unknown.");
    await deliver();
    await button("Check and continue").click();
    await says(`Reverted 2 keys in revision ${revision + 1}.`);
  });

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

  it("gives the command for a revision that is too large for the page", async () => {
    const value = "v".repeat(1_400_000);
    for (let i = 0; i < 23; i++) await root.kv.put(`shop/it's largé/${i}`, value);
    const { revision } = (await alice.kv.delete(prefix("shop/it's largé/"))).header;
    await open("changes?prefix=shop/it's largé/");
    // The page downloads 32 MB before it gives up, which takes long on a busy machine.
    page.setDefaultTimeout(120_000);
    await page.getByRole("switch").click();
    await entry(revision).getByRole("button", { name: "Revert…" }).click();
    await says(`metastore revert ${revision} 'shop/it'\\''s larg\\xc3\\xa9/'`);
  });

  it("finishes a revert in batches despite a compaction, a conflict and a lost response", async () => {
    const names = Array.from({ length: 300 }, (_, i) => `${1_000 + i}`);
    const revision = await lose("shop/many/", names);
    await openPlan("shop/many/", revision);
    await says("The revert needs several transactions");
    await root.kv.compact((await root.kv.put("other", "")).header.revision);
    await onWrite(async (route, count) => {
      if (count === 2)
        await says("Reverted 128 of 300 keys").then(() => bob.kv.put("shop/many/1200", "theirs"));
      await (count === 3 ? route.fetch().then(() => route.abort()) : route.continue());
    });
    await button("Revert 300 keys").click();
    await says(/Reverted 299 keys in 3 revisions.* Skipped 1 key\.$/);
    assert.deepEqual(await group("Conflict"), ["shop/many/1200"]);
    const expected = names.map((name) => `${name}=${name === "1200" ? "theirs" : "old"}`);
    assert.deepEqual(await stored("shop/many/"), expected);
    await button("Close").click();
    await page.getByText(`Changes before revision ${revision + 1} were compacted`).waitFor();
  });

  it("asks again before it splits a transaction that exceeds the member's limit", async () => {
    await using small = await startCluster({ members: 1, flags: { "max-txn-ops": 2 } });
    const { kv } = small.connect();
    for (const key of ["k/a", "k/b", "k/c"]) await kv.put(key, "old");
    await kv.delete(prefix("k/"));
    page = await chromium.open(`http://${small.endpoints[0]}/ui/changes?filter=deletions`);
    await page.getByRole("switch").click();
    await button("Revert…").click();
    await button("Revert 3 keys").click();
    await says("The revert needs several transactions");
    await button("Revert 3 keys").click();
    await says("Reverted 3 keys in 2 revisions");
  });
});
