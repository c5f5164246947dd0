/** Tests the web console's changes view and its undo in Chromium, against a real member with authentication. */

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
    for (const name of ["root", "alice", "bob", "carol", "dave"]) {
      await auth.userAdd(name, `${name}-secret`);
      await auth.userGrantRole(name, name === "root" ? "root" : "shop");
    }
    await auth.roleAdd("stock");
    await auth.roleGrantPermission("stock", "read", prefix("stock/"));
    await auth.userGrantRole("dave", "stock");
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
  const entry = (text: string | RegExp) => page.getByRole("article").filter({ hasText: text });
  const says = (text: string | RegExp) => page.getByRole("dialog").getByText(text).first().waitFor();
  const stored = async (under: string, client = root) =>
    (await client.kv.range(prefix(under))).kvs.map(
      ({ key, value }) => `${key.toString().slice(under.length)}=${value}`,
    );
  const names = (count: number) =>
    Array.from({ length: count }, (_, index) => String(index).padStart(4, "0"));

  /** Writes keys in transactions of 100. */
  async function write(
    client: MetaStoreClient,
    under: string,
    keys: readonly string[],
    value: string,
    note = "",
  ) {
    for (let at = 0; at < keys.length; at += 100)
      await client.txn({ then: keys.slice(at, at + 100).map((key) => op.put(under + key, value)) }, { note });
  }
  /** Writes the keys with the value "old", lets alice delete them, and opens the plan that undoes the deletion. */
  async function lose(under: string, keys: readonly string[]): Promise<void> {
    await write(root, under, keys, "old");
    await alice.kv.delete(prefix(under));
    await open(`changes?prefix=${under}`);
    await startUndo("by alice");
  }
  async function startUndo(text: string | RegExp): Promise<void> {
    await entry(text).getByRole("button", { name: "Undo…" }).click();
    const editMode = page.getByRole("dialog").getByRole("switch");
    if (!(await editMode.isChecked())) await editMode.click();
  }
  async function confirm(keys: string, result = `Restored ${keys}.`): Promise<void> {
    await button(`Restore ${keys}`).click();
    await says(result);
  }
  /** Intercepts the first transaction that writes. */
  async function onWrite(handle: (route: Route) => Promise<unknown>): Promise<void> {
    let isFirst = true;
    await page.route(/\/v1\/txn/, (route) => {
      if (!isFirst || route.request().postDataJSON().if === undefined) return route.continue();
      isFirst = false;
      return handle(route);
    });
  }

  it("undoes one of three deploys after a compaction, keeps later changes, and then undoes the undo", async () => {
    const under = "shop/config/";
    const { id: lease } = await root.leases.grant(600);
    await write(alice, under, names(140), "v1", "release 1");
    await write(alice, under, names(70), "bad", "release 2");
    await bob.kv.put("shop/lock", "held", { lease });
    await root.kv.put("secret", "hidden");
    await write(alice, under, [...names(140).slice(70), "new"], "bad", "release 2");
    await write(alice, under, ["0000"], "v3", "release 3");
    await write(bob, under, ["0001", "0002"], "hotfix");
    const { revision } = (await bob.kv.delete(`${under}0003`)).header;
    await root.kv.compact(revision);
    const before = await stored(under);

    await open("changes");
    assert.match(
      await entry("release 2").innerText(),
      /^Created 1 key and changed 140 under shop\/config\/ by alice/,
    );
    await page.getByText("Not listed: 1 change to keys with leases").waitFor();
    assert.equal(await entry("secret").count(), 0);
    await entry("release 2").getByRole("button", { name: "Show diffs" }).click();
    await button("Next keys").click();
    await entry("release 2").getByText("shop/config/0019").waitFor();
    await assertAccessibleInBothThemes(page);

    await entry("release 2").getByRole("button", { name: "Undo…" }).click();
    await says("Keep 3 keys changed later by bob");
    await says("Keep 1 key changed later by alice");
    assert.ok(await button("Restore 137 keys").isDisabled(), "the console opens read-only");
    await assertAccessibleInBothThemes(page);
    await page.getByRole("dialog").getByRole("switch").click();
    await confirm("137 keys");
    await says("Kept 3 keys changed later by bob");
    assert.equal(await page.getByRole("dialog").getByRole("alert").count(), 0);
    const restored = names(140)
      .slice(4)
      .map((name) => `${name}=v1`);
    assert.deepEqual(await stored(under), ["0000=v3", "0001=hotfix", "0002=hotfix", ...restored]);

    await button("Close").click();
    await startUndo(/by carol.*undo \d+\+\d+/s);
    await confirm("137 keys");
    assert.deepEqual(await stored(under), before);
  });

  it("overwrites the later changes on request, but not a key that a lease has claimed", async () => {
    const { id: lease } = await root.leases.grant(600);
    await write(root, "shop/defaults/", ["a", "b", "c"], "old");
    await alice.kv.delete(prefix("shop/defaults/"));
    await bob.kv.put("shop/defaults/a", "default");
    await bob.kv.put("shop/defaults/c", "mine", { lease });
    await open("changes?prefix=shop/defaults/");
    await startUndo("by alice");
    await button("Restore 1 key").waitFor();
    await page.getByLabel("Overwrite the later changes").check();
    await confirm("2 keys");
    await says("Skipped 1 key with a lease");
    assert.deepEqual(await stored("shop/defaults/"), ["a=old", "b=old", "c=mine"]);
  });

  it("finds a deleted prefix from the keys view, and restores thousands of keys", async () => {
    await write(root, "shop/many/", names(3_000), "old");
    await alice.kv.delete(prefix("shop/many/"));
    await open("keys?prefix=shop/many/");
    await page.getByRole("link", { name: "Look for deleted keys" }).click();
    await startUndo("Deleted 3000 keys");
    await confirm("3000 keys");
    assert.deepEqual(
      await stored("shop/many/"),
      names(3_000).map((name) => `${name}=old`),
    );
  });

  it("restores a binary value and deletes a created key, and leaves out the keys outside the prefix", async () => {
    const binary = Buffer.from([0xff, 0, 0xfe]);
    await alice.kv.put("shop/mixed/a", binary);
    await write(root, "", ["shop/mixed/a", "shop/mixed/b", "elsewhere"], "new", "mixed");
    await open("changes?prefix=shop/mixed/", "root");
    await startUndo("by root");
    await says("The undo covers only the keys under shop/mixed/.");
    await confirm("2 keys");
    assert.deepEqual(
      (await root.kv.range(prefix("shop/mixed/"))).kvs.map(({ value }) => value),
      [binary],
    );
    assert.deepEqual(await stored("elsewhere"), ["=new"]);
  });

  it("keeps the filters in the URL, and lists several permitted prefixes together", async () => {
    await write(root, "", ["shop/both", "stock/both", "hidden/both"], "v", "OPS-7 é");
    await write(bob, "", ["shop/other"], "v", "OPS-7 é");
    await open("changes", "dave");
    await page.getByLabel("Words in the note").fill("OPS-7 é");
    await page.waitForURL(/note=OPS-7%20%c3%a9/i);
    await page.getByLabel("Author").fill("root");
    await page.waitForURL(/author=root/);
    await page.getByLabel("Since").fill("2020-01-01T00:00");
    await page.waitForURL(/since=20/);
    await page.reload();
    await page.getByText(/Searched back to/).waitFor();
    assert.match(await page.getByRole("article").innerText(), /^Created 2 keys by root/);
    await startUndo("OPS-7");
    await says("Your roles do not allow you to change stock/both.");
    assert.ok(await button("Restore 2 keys").isDisabled());
    await button("Cancel").click();
    await page.getByLabel("Until").fill("2020-01-02T00:00");
    await page.getByText("No matching changes").waitFor();
  });

  it("keeps the keys that change after the plan was read, and restores the others", async () => {
    await lose("shop/race/", ["a", "b", "c"]);
    await bob.kv.put("shop/race/a", "briefly");
    await bob.kv.delete("shop/race/a");
    await onWrite((route) => bob.kv.put("shop/race/b", "theirs").then(() => route.continue()));
    await confirm("3 keys", "Restored 1 key.");
    await says("Kept 2 keys that changed after the plan was read");
    assert.deepEqual(await stored("shop/race/"), ["b=theirs", "c=old"]);
  });

  it("restores a key with its lease, and skips one whose lease ends after the plan was read", async () => {
    const [kept, ended] = [await root.leases.grant(600), await root.leases.grant(600)];
    await root.kv.put("shop/leased/a", "old", { lease: kept.id });
    await root.kv.put("shop/leased/b", "old", { lease: ended.id });
    await lose("shop/leased/", ["c"]);
    await root.leases.revoke(ended.id);
    await confirm("3 keys", "Restored 2 keys.");
    await says("Skipped 1 key whose lease ended");
    await root.leases.revoke(kept.id);
    assert.deepEqual(await stored("shop/leased/"), ["c=old"]);
  });

  it("reports the outcome as unknown if a response is lost, and continues at the next undo", async () => {
    await lose("shop/lost/", names(130));
    await onWrite((route) => route.fetch().then(() => route.abort()));
    await confirm("130 keys", "The outcome for 128 keys is unknown");
    await says("Not restored yet: 2 keys.");
    await button("Close").click();
    await startUndo("by alice");
    await confirm("2 keys");
  });

  it("reports a key as restored if the browser has sent its transaction twice", async () => {
    await lose("shop/resent/", ["a"]);
    await onWrite((route) => route.fetch().then(() => route.continue()));
    await confirm("1 key");
  });

  it("makes the deletions first at a full quota, and names the remaining steps", async () => {
    const under = "shop/full/";
    await write(root, under, ["a"], "old".repeat(1_000));
    await write(alice, under, ["a", ...names(5)], "junk");
    await root.quotas.set(under, { maxHistoryBytes: 4_000 });
    await open(`changes?prefix=${under}`);
    await startUndo("by alice");
    await confirm("6 keys", "Restored 5 keys.");
    await says("metastore compact now");
    await root.kv.compact((await root.kv.put("tick", "")).header.revision, { physical: true });
    await button("Close").click();
    await startUndo("by alice");
    await confirm("1 key");
    assert.deepEqual(await stored(under), [`a=${"old".repeat(1_000)}`]);
  });

  it("adapts the transactions to a member's lower limits", async () => {
    await using small = await startCluster({
      members: 1,
      flags: { "max-txn-ops": 4, "max-request-bytes": 4_096 },
    });
    const client = small.connect();
    for (const name of names(9)) await client.kv.put(`k/${name}`, "v".repeat(2_500));
    await client.kv.delete(prefix("k/"), { note: "oops" });
    page = await chromium.open(`http://${small.endpoints[0]}/ui/changes`);
    await startUndo("oops");
    await confirm("9 keys");
    assert.equal((await stored("k/", client)).length, 9);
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
    await page.getByText("This list covers the keys that your roles allow you to read.").waitFor();
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390);
  });

  it("says when the readable history starts, also if it has no changes", async () => {
    await using plain = await startCluster({ members: 1, flags: { "change-log-retention": "0" } });
    const { kv } = plain.connect();
    const { revision } = (await kv.put("k", "old")).header;
    page = await chromium.open(`http://${plain.endpoints[0]}/ui/changes`);
    await entry("Created 1 key").waitFor();
    await kv.compact(revision);
    await startUndo("Created 1 key");
    await says("may have more changes than could be read");
    await button("Cancel").click();
    await button("Refresh").click();
    await page.getByText("No matching changes").waitFor();
    await page.getByText("The readable history starts at").locator("time").waitFor();
  });

  it("joins a set across pages, continues past pages without sets, and names each omission once", async () => {
    await write(bob, "shop/pages/", ["a"], "1");
    await write(bob, "shop/pages/", ["b"], "1");
    await open("changes?prefix=shop/pages/");
    const id = await entry("Created 2 keys").getAttribute("aria-label");
    const omissions = { gaps: [{ from: 1, to: 2 }], excluded: [{ key: "shop/busy/" }] };
    let requestCount = 0;
    await page.route(/\/v1\/changes\?/, async (route) => {
      const json = await (await route.fetch()).json();
      const [set] = json.sets;
      if (requestCount++ > 2) return route.fulfill({ json: { ...json, ...omissions } });
      const newest = { ...set, from: set.to, counts: { ...set.counts, created: 1 }, isPartial: true };
      const next = Number(new URL(route.request().url()).searchParams.get("before") ?? set.to);
      return route.fulfill({
        json: { sets: requestCount === 1 ? [newest] : [], leasedCount: 5, next, ...omissions },
      });
    });
    await button("Refresh").click();
    await page.getByText("Not listed: 15 changes").waitFor();
    assert.equal(await entry("Made 2 changes").getAttribute("aria-label"), id);
    await page.getByText("change log lacks revisions 1 to 2.").waitFor();
    await page.getByText("does not keep the compacted changes under shop/busy/").waitFor();
  });

  /** Opens the list, in which `fields` replace those of the newest set. */
  async function openWith(under: string, fields: (set: { to: number }) => object): Promise<void> {
    await open(`changes?prefix=${under}`);
    await entry("by alice").waitFor();
    await page.route(
      /\/v1\/changes\?/,
      async (route) => {
        const json = await (await route.fetch()).json();
        await route.fulfill({ json: { ...json, sets: [{ ...json.sets[0], ...fields(json.sets[0]) }] } });
      },
      { times: 1 },
    );
    await button("Refresh").click();
  }

  it("undoes the whole of a set that the list has found in part, and continues past a gap", async () => {
    for (const key of ["a", "b"]) await write(alice, "shop/part/", [key], "1");
    await openWith("shop/part/", ({ to }) => ({ from: to, isPartial: true }));
    const gaps = [{ from: 1, to: 2, fromTime: "2020-06-01T00:00:00Z", toTime: "2021-06-01T00:00:00Z" }];
    await page.route(/\/v1\/changes\/keys/, async (route) =>
      route.fulfill({ json: { ...(await (await route.fetch()).json()), gaps } }),
    );
    await startUndo("May have begun earlier");
    await says(/lacks revisions 1 to 2 from .*2020.* until .*2021/);
    await confirm("2 keys");
  });

  it("gives the command for the removal of a marked Kubernetes object, even if it exists again", async () => {
    const under = "/registry/persistentvolumeclaims/";
    await root.kv.put(`${under}shop/data`, '{"metadata":{"deletionTimestamp":"2027"}}');
    const { revision } = (await root.kv.delete(`${under}shop/data`)).header;
    await root.kv.put(`${under}shop/data`, '{"metadata":{}}');
    await open(`changes?prefix=${under}`, "root");
    await entry(/deleted/)
      .getByRole("button", { name: "Undo…" })
      .click();
    await says("cannot bring back this Kubernetes object");
    assert.equal(await page.locator(".command").innerText(), `metastore undo ${revision} ${under}`);
  });

  it("gives the command for a set that is too large for the browser", async () => {
    const under = "shop/it's largé/";
    const { revision } = (await alice.kv.put(`${under}a`, "")).header;
    await openWith(under, () => ({ counts: { created: 1_000_000, changed: 0, deleted: 0 } }));
    await entry("1000000").getByRole("button", { name: "Undo…" }).click();
    await says("too large for the browser");
    assert.equal(
      await page.locator(".command").innerText(),
      `metastore undo ${revision} 'shop/it'\\''s larg\\xc3\\xa9/'`,
    );
  });
});
