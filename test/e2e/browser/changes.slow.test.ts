/** Tests the web console's changes view and its undo in Chromium, against a real member with authentication. */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Page, Route } from "playwright-core";
import type { MetaStoreClient } from "../../../src/index.ts";
import type { KeyChangeList } from "../../../src/lib/api/rest-types.ts";
import { toBytes } from "../../../src/lib/bytes.ts";
import type { TestCluster } from "../../../src/testing/index.ts";
import { storedData } from "../../support/kubernetes-protobuf.ts";
import { assertNoPassword, secretsWith } from "../../support/kubernetes-secrets.ts";
import { op, prefix, startCluster } from "./built-package.ts";
import { assertAccessibleInBothThemes, drawnText, rightToLeft, useChromium } from "./chromium.ts";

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
    await signIn(user);
  }
  async function signIn(user: string): Promise<void> {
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
    await allowEditing();
  }
  async function allowEditing(): Promise<void> {
    const editMode = page.getByRole("dialog").getByRole("switch");
    if (!(await editMode.isChecked())) await editMode.click();
  }
  async function confirm(action: string, result: string | RegExp = /^Undone\.$/): Promise<void> {
    await button(action).click();
    await says(result);
  }
  const partly = (keys: string) => `Partly undone. Restored the earlier state of ${keys}.`;
  const groups = () => page.getByRole("dialog").getByRole("heading", { level: 3 }).allTextContents();
  /** Changes the pages of changes that the console receives from now on. */
  const onPages = (change: (json: KeyChangeList) => object) =>
    page.route(/\/v1\/changes\/keys/, async (route) => {
      const response = await route.fetch();
      await route.fulfill({ response, json: change(await response.json()) });
    });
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
    await says("This undo deletes 1 key.");
    const planned = [
      "delete 1 key",
      "conflict 1 key: keeps a later change by alice",
      "conflict 3 keys: keeps a later change by bob",
      "overwrite 136 keys",
    ];
    assert.deepEqual(await groups(), planned);
    assert.ok(await button("Delete 1 key and overwrite 136").isDisabled(), "the console opens read-only");
    await assertAccessibleInBothThemes(page);
    await page.getByRole("dialog").getByRole("switch").click();
    await confirm("Delete 1 key and overwrite 136", partly("137 keys"));
    assert.deepEqual(await groups(), planned);
    await entry("release 2").getByText("Partly undone").waitFor();
    const restored = names(140)
      .slice(4)
      .map((name) => `${name}=v1`);
    assert.deepEqual(await stored(under), ["0000=v3", "0001=hotfix", "0002=hotfix", ...restored]);

    await button("Undo this undo…").click();
    await confirm("Overwrite 136 keys and create 1");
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
    await button("Create 1 key").waitFor();
    await page.getByLabel("Overwrite the later changes").check();
    await says("This undo discards later changes to 1 key by bob.");
    await confirm("Overwrite 1 key and create 1", partly("2 keys"));
    assert.deepEqual(await groups(), [
      "overwrite 1 key: discards a later change by bob",
      "leased 1 key: only the owner of a lease can write it",
      "create 1 key",
    ]);
    assert.deepEqual(await stored("shop/defaults/"), ["a=old", "b=old", "c=mine"]);
  });

  it("finds a deleted prefix from the keys view, and restores thousands of keys", async () => {
    await write(root, "shop/many/", names(3_000), "old");
    await alice.kv.delete(prefix("shop/many/"));
    await open("keys?prefix=shop/many/");
    await page.getByRole("link", { name: "Look for deleted keys" }).click();
    await startUndo("Deleted 3000 keys");
    await confirm("Create 3000 keys");
    await entry("Deleted 3000 keys").getByText("Undone", { exact: true }).waitFor();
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
    await says("covers only the changes under shop/mixed/.");
    await confirm("Delete 1 key and overwrite 1");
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
    assert.ok(await button("Delete 2 keys").isDisabled());
    await button("Cancel").click();
    await page.getByLabel("Until").fill("2020-01-02T00:00");
    await page.getByText("No matching changes").waitFor();
  });

  it("keeps the keys that change after the plan was read, and restores the others", async () => {
    await lose("shop/race/", ["a", "b", "c"]);
    await bob.kv.put("shop/race/a", "briefly");
    await bob.kv.delete("shop/race/a");
    await onWrite((route) => bob.kv.put("shop/race/b", "theirs").then(() => route.continue()));
    await confirm("Create 3 keys", partly("1 key"));
    await says("2 keys: keeps a change that was made after the plan was read");
    assert.deepEqual(await stored("shop/race/"), ["b=theirs", "c=old"]);
  });

  it("restores a key with its lease, and skips one whose lease ends after the plan was read", async () => {
    const [kept, ended] = [await root.leases.grant(600), await root.leases.grant(600)];
    await root.kv.put("shop/leased/a", "old", { lease: kept.id });
    await root.kv.put("shop/leased/b", "old", { lease: ended.id });
    await lose("shop/leased/", ["c"]);
    await root.leases.revoke(ended.id);
    await confirm("Create 3 keys", partly("2 keys"));
    await says("1 key: only the owner of a lease");
    await root.leases.revoke(kept.id);
    assert.deepEqual(await stored("shop/leased/"), ["c=old"]);
  });

  /** Holds back the first transaction that writes, until the returned function is called. */
  async function holdWrite(): Promise<() => void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    await onWrite((route) => promise.then(() => route.continue()));
    return resolve;
  }
  const banner = () => page.getByRole("region", { name: "Undo" });

  it("continues an undo when the user goes back, and shows its progress and result in every view", async () => {
    await write(root, "shop/back/", names(1_000), "old");
    await alice.kv.delete(prefix("shop/back/"));
    await open("keys?prefix=shop/back/");
    await page.getByRole("link", { name: "Recent changes" }).click();
    await startUndo("by alice");
    const release = await holdWrite();
    await confirm("Create 1000 keys", "Wrote 0 of 1000 keys");
    await page.goBack();
    await page.getByRole("heading", { name: "Keys" }).waitFor();
    await banner().getByText("Wrote 0 of 1000 keys").waitFor();
    await assertAccessibleInBothThemes(page);
    await page.getByRole("link", { name: "Leases" }).click();
    release();
    await banner().getByText("Undone. Restored the earlier state of 1000 keys.").waitFor();
    assert.equal((await stored("shop/back/")).length, 1_000);

    await button("Show the result").click();
    await button("Undo this undo…").click();
    await confirm("Delete 1000 keys");
    await button("Close").click();
    assert.equal(await banner().count(), 0);
  });

  it("asks before the page of a running undo is left, and stops a hidden undo on request", async () => {
    await lose("shop/hidden/", names(1_000));
    const release = await holdWrite();
    await confirm("Create 1000 keys", "Wrote 0 of 1000 keys");
    await button("Continue in the background").click();
    const question = page.waitForEvent("dialog");
    await page.close({ runBeforeUnload: true });
    await (await question).dismiss();
    await banner().getByRole("button", { name: "Stop" }).click();
    release();
    await banner()
      .getByText(/Not written yet: \d+ keys/)
      .waitFor();
    assert.ok((await stored("shop/hidden/")).length < 1_000);
  });

  it("does not show the result of an undo to the next user of the tab", async () => {
    await lose("shop/private/", ["a"]);
    const release = await holdWrite();
    await confirm("Create 1 key", "Wrote 0 of 1 key");
    await page.keyboard.press("Escape");
    release();
    await banner().getByText("Undone.").waitFor();
    await button("Sign out").click();
    await signIn("dave");
    await button("Sign out").waitFor();
    assert.equal(await banner().count(), 0);
  });

  it("offers to merge a conflict, and shows the result as a diff", async () => {
    await root.put("shop/merge/http", '{"timeout":30,"size":1}');
    await alice.put("shop/merge/http", '{"timeout":0,"size":1}');
    await bob.put("shop/merge/http", '{"timeout":0,"size":8}');
    await open("changes?prefix=shop/merge/");
    await startUndo("by alice");
    await page.getByLabel("Merge 1 key").check();
    await says("What the undo changes");
    assert.deepEqual(await groups(), ["overwrite 1 key: merged with the changes by bob"]);
    await confirm("Overwrite 1 key");
    assert.deepEqual(await stored("shop/merge/"), ['http={"timeout":30,"size":8}']);
  });

  it("shows the current and the wanted value of a conflict, and right-to-left values as they are read", async () => {
    const [hebrew, arabic] = ["שלום", "مفتاح"];
    await write(root, "shop/values/", ["changed", "deleted", "plain"], hebrew);
    await write(alice, "shop/values/", ["changed", "created", "deleted", "plain"], arabic);
    await write(bob, "shop/values/", ["changed", "created"], "a hotfix that is longer than a few words");
    await bob.kv.delete("shop/values/deleted");
    await open("changes?prefix=shop/values/", "carol", 700);
    await startUndo("by alice");
    const step = (name: string) => page.locator(".step", { hasText: `shop/values/${name}` });
    assert.equal(
      await drawnText(step("plain").locator(".step-values")),
      `${rightToLeft(arabic)} → ${rightToLeft(hebrew)}`,
    );
    const values = (name: string) => step(name).locator("dt, dd").allTextContents();
    const hotfix = "a hotfix that is longer than a few words";
    assert.deepEqual(await values("changed"), ["Current", hotfix, "Wanted", hebrew]);
    assert.deepEqual(await values("created"), ["Current", hotfix, "Wanted", "(no key)"]);
    assert.deepEqual(await values("deleted"), ["Current", "(no key)", "Wanted", hebrew]);
    await assertAccessibleInBothThemes(page);
  });

  it("finds out that a transaction was applied if its response is lost", async () => {
    await lose("shop/lost/", names(130));
    await onWrite((route) => route.fetch().then(() => route.abort()));
    await confirm("Create 130 keys", "Undone. Restored the earlier state of 130 keys.");
  });

  /** Applies the first write, and responds as if the member had rejected a copy that the browser has resent. */
  const rejectResent = (status: number, code: string) =>
    onWrite(async (route) => {
      await route.fetch();
      const json = { status, code, detail: code, hint: "" };
      await route.fulfill({ status, json, contentType: "application/problem+json" });
    });

  it("reports the outcome of a write as unknown after an internal error, and continues at the next undo", async () => {
    await lose("shop/rejected/", names(130));
    await rejectResent(500, "internal");
    await confirm("Create 130 keys", "The outcome for 128 keys is unknown");
    await says("Not written yet: 2 keys.");
    await button("Close").click();
    await startUndo("by alice");
    await confirm("Create 2 keys");
  });

  it("reports a key as restored if a quota rejects only the resent copy of its transaction", async () => {
    await lose("shop/filled/", ["a"]);
    await rejectResent(507, "quota-exceeded");
    await confirm("Create 1 key", "Restored the earlier state of 1 key.");
  });

  it("reports a key as restored if the browser has sent its transaction twice", async () => {
    await lose("shop/resent/", ["a"]);
    await onWrite((route) => route.fetch().then(() => route.continue()));
    await confirm("Create 1 key", "Restored the earlier state of 1 key.");
  });

  it("makes the deletions first at a full quota, and names the remaining steps", async () => {
    const under = "shop/full/";
    await write(root, under, ["a"], "old".repeat(1_000));
    await write(alice, under, ["a", ...names(5)], "junk");
    await root.quotas.set(under, { maxHistoryBytes: 4_000 });
    await open(`changes?prefix=${under}`);
    await startUndo("by alice");
    await confirm("Delete 5 keys and overwrite 1", partly("5 keys"));
    await says("metastore compact now");
    await root.kv.compact((await root.kv.put("tick", "")).header.revision, { physical: true });
    await button("Close").click();
    await startUndo("by alice");
    await confirm("Overwrite 1 key");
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
    await confirm("Create 9 keys");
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
    await button("Undo…").click();
    await says("have been compacted, and are not in a change log");
    await button("Close").click();
    await button("Refresh").click();
    await page.getByText("No matching changes").waitFor();
    await page.getByText("The readable history starts at").locator("time").waitFor();
  });

  it("leaves out the keys that the user has unchecked, and shows a diff by field on request", async () => {
    await write(root, "shop/some/", ["a", "b"], '{"pool":20,"timeoutMs":3000}');
    await write(alice, "shop/some/", ["a", "b", "c", "d"], '{"pool":20,"timeoutMs":3}');
    await open("changes?prefix=shop/some/", "carol", 390);
    await startUndo("by alice");
    await page.getByRole("button", { name: "shop/some/a" }).click();
    assert.equal((await page.locator("dialog ins").innerText()).trim(), '"timeoutMs": 3000');
    await page.getByLabel("Include all: delete").uncheck();
    await page.getByLabel("Include shop/some/b").uncheck();
    await confirm("Overwrite 1 key", partly("1 key"));
    assert.deepEqual(await groups(), ["left out 3 keys", "overwrite 1 key"]);
    assert.deepEqual(
      (await stored("shop/some/")).map((line) => line.includes("3000")),
      [true, false, false, false],
    );
  });

  it("shows and undoes only the changes in the chosen period, and names the rest of the work", async () => {
    await write(alice, "shop/period/", ["early"], "1", "rollout");
    // Commit times advance in steps of about a second.
    await sleep(2_000);
    const since = new Date().toISOString();
    await sleep(2_000);
    await write(alice, "shop/period/", ["late"], "1", "rollout");
    await open(`changes?prefix=shop/period/&since=${since}`);
    await button("Show diffs").click();
    await page.getByText("First value").waitFor();
    assert.equal(await entry("early").count(), 0);
    await startUndo("by alice");
    await says("Not included: 1 other change set with the same author and note");
    await confirm("Delete 1 key");
    assert.deepEqual(await stored("shop/period/"), ["early=1"]);
    await page.getByRole("dialog").getByRole("button", { name: "Undo…", exact: true }).click();
    await confirm("Delete 1 key");
    assert.deepEqual(await stored("shop/period/"), []);
  });

  it("folds busy keys into one line, from which a run can be undone", async () => {
    await write(root, "shop/busy/", ["beat", "looped"], "old");
    for (const value of names(30)) await write(alice, "shop/busy/", ["beat", "looped"], value);
    await write(alice, "shop/busy/", ["edit"], "1");
    await open("changes?prefix=shop/busy/");
    assert.match(await entry("by alice").innerText(), /^Created 1 key under/);
    await page.getByText("Busy keys: shop/busy/beat, shop/busy/looped").click();
    await page.getByLabel("30 writes to shop/busy/looped").check();
    await assertAccessibleInBothThemes(page);
    await button("Undo the chosen writes…").click();
    await allowEditing();
    await confirm("Overwrite 1 key");
    assert.deepEqual(await stored("shop/busy/"), ["beat=0029", "edit=1", "looped=old"]);
  });

  it("shows older sets on request, with the IDs and marks of the REST API", async () => {
    for (const name of names(40)) await write(bob, "shop/pages/", [name], "1", `step ${name}`);
    await open("changes?author=bob&note=step");
    await startUndo("step 0039");
    await confirm("Delete 1 key");
    await button("Close").click();
    await button("Older changes").click();
    await entry("step 0000").waitFor();
    const response = await fetch(`http://${cluster.endpoints[0]}/v1/changes?author=bob&note=step`, {
      headers: { Authorization: `Basic ${btoa("carol:carol-secret")}` },
    });
    const { sets } = (await response.json()) as { sets: { id: string; undone?: string }[] };
    assert.deepEqual(
      await page.locator(".change-set-id").allTextContents(),
      sets.map(({ id }) => `ID ${id}`),
    );
    assert.deepEqual([sets.length, sets[0]!.undone, sets[1]!.undone], [40, "all", undefined]);
  });

  it("undoes the deletion of keys that are too long for a URL", async () => {
    await lose("shop/long/", ["a".repeat(20_000), "b"]);
    await confirm("Create 2 keys");
  });

  it("names what the history lacks, and writes past a gap only if the user accepts that", async () => {
    await write(alice, "shop/gap/", ["a"], "1");
    await open("changes?prefix=shop/gap/");
    await entry("by alice").waitFor();
    const gap = {
      from: 1,
      to: 2,
      fromTimeMs: Date.UTC(2020, 5),
      toTimeMs: Date.UTC(2021, 5),
      isStart: false,
    };
    await onPages((json) => ({ ...json, gap, excluded: [{ key: "shop/gap/busy/" }] }));
    await button("Refresh").click();
    await page.getByText(/lacks revisions 1 to 2 from .*2020.* until .*2021/).waitFor();
    await page.getByText("does not keep the compacted changes under shop/gap/busy/").waitFor();
    await startUndo("by alice");
    await says("Not examined: the changes of the revisions 1 to 2");
    assert.ok(await button("Delete 1 key").isDisabled());
    await page.unrouteAll({ behavior: "wait" });
    await page.getByLabel("Undo only the changes that can be read").check();
    await confirm("Delete 1 key", partly("1 key"));
  });

  it("restores a Kubernetes namespace unmarked once the manager has restarted, and names a bare pod", async () => {
    const keys = ["namespaces/shop", "persistentvolumeclaims/shop/data"];
    const object = (metadata: object) =>
      JSON.stringify({ apiVersion: "v1", kind: "Any", metadata: { uid: "1", ...metadata } });
    const elect = (holderIdentity: string) => {
      const spec = { holderIdentity, acquireTime: new Date().toISOString() };
      const lease = JSON.stringify({ apiVersion: "v1", kind: "Lease", metadata: {}, spec });
      return root.kv.put("/registry/leases/kube-system/kube-controller-manager", lease);
    };
    await elect("a_1");
    await root.kv.put("/registry/pods/shop/bare", object({}));
    await write(root, "/registry/", keys, object({}));
    for (const key of keys)
      await root.kv.put(`/registry/${key}`, object({ deletionTimestamp: "2027-01-01T00:00:00Z" }));
    for (const key of ["pods/shop/bare", ...keys.toReversed()]) await root.kv.delete(`/registry/${key}`);
    await root.kv.delete("/registry/leases/kube-system/kube-controller-manager");
    const response = await fetch(`http://${cluster.endpoints[0]}/v1/changes?prefix=/registry/`, {
      headers: { Authorization: `Basic ${btoa("root:root-secret")}` },
    });
    assert.match(await response.text(), /"deletedObject":"\/registry\/namespaces\/shop"/);
    await open("changes?prefix=/registry/", "root");
    await startUndo("Deleted the Kubernetes namespace shop");
    await confirm("Create 2 keys", "with --controllers-stopped");
    assert.deepEqual(await stored("/registry/"), []);
    await page.keyboard.press("Escape");
    await elect("a_2");
    await startUndo("Deleted the Kubernetes namespace shop");
    await says("no controller owns this one");
    await confirm("Create 2 keys", partly("2 keys"));
    assert.deepEqual(
      (await stored("/registry/")).filter((line) => !line.startsWith("leases/")),
      keys.map((key) => `${key}=${object({})}`),
    );
  });

  it("shows no success if kube-apiserver deletes the restored resource of a definition again", async () => {
    const resource = "/registry/example.com/dbs/main";
    const keys = ["/registry/apiextensions.k8s.io/customresourcedefinitions/dbs.example.com", resource];
    const put = (key: string, metadata: object, spec = {}) =>
      root.kv.put(
        key,
        JSON.stringify({ apiVersion: "v1", kind: "Any", metadata: { uid: key, ...metadata }, spec }),
      );
    const mark = (key: string) => put(key, { deletionTimestamp: "2027-01-01T00:00:00Z" });
    await put(
      "/registry/leases/kube-system/kube-controller-manager",
      {},
      { holderIdentity: "a_1", leaseDurationSeconds: 1 },
    );
    for (const key of keys) await put(key, {});
    for (const key of keys) await mark(key);
    await open("changes?prefix=/registry/", "root");
    await startUndo(/Deleted.*dbs\.example\.com/);
    await onWrite(async (route) => {
      const response = await route.fetch();
      await mark(resource);
      await route.fulfill({ response });
    });
    await confirm("Overwrite 2 keys", "has deleted 1 restored resource");
    assert.match(await page.getByRole("dialog").innerText(), /Partly undone.*Continue the undo/s);
  });

  it("gives the command for a set that is too large for the browser, without reading the set", async () => {
    const under = "shop/it's largé/";
    await alice.kv.put(`${under}a`, "");
    await open(`changes?prefix=${under}`);
    await entry("by alice").waitFor();
    let requestCount = 0;
    await onPages((json) => {
      requestCount++;
      return { ...json, changes: Array(50_001).fill(json.changes[0]) };
    });
    await button("Refresh").click();
    await entry("50001").waitFor({ timeout: 120_000 });
    await entry("50001").getByRole("button", { name: "Undo…" }).click();
    await says("too large for the browser");
    assert.match(
      await page.locator(".command").innerText(),
      // On a slow host, the search ends after this page, and the ID is that of a partial set.
      /^metastore undo \d+\.\w+(@from=1)?@shop\/it%27s%20larg%c3%a9\/$/,
    );
    assert.equal(requestCount, 1);
  });

  it("shows a Kubernetes Secret as masked YAML in the list, the plan, its history and its value", async () => {
    for (const password of ["hunter1", "hunter2"])
      await root.kv.put("/registry/secrets/shop/db", toBytes(storedData("Secret", { password })));
    const assertMasked = async (within: string, line = "password: (hidden, changed)") => {
      await page.locator(within).getByText(line).waitFor();
      assert.doesNotMatch(await page.content(), /hunter|aHVudGVy/);
    };
    await open("changes?prefix=/registry/secrets/", "root");
    const change = entry("changed Secret shop/db");
    await change.getByRole("button", { name: "Show diffs" }).click();
    await assertMasked("article");
    await change.getByRole("button", { name: "Undo…" }).click();
    await button("Secret shop/db").click();
    await assertMasked("dialog");
    await page.keyboard.press("Escape");
    await change.getByRole("link", { name: "Secret shop/db" }).click();
    await assertMasked(".history");
    await page.getByRole("link", { name: "Value", exact: true }).click();
    await button("YAML").waitFor();
    await assertMasked("main", "password: (hidden)");
    assert.equal(await button("Copy the value").count(), 0);
  });

  it("masks a Kubernetes Secret in the history in every encoding and under any key", async () => {
    for (const password of ["hunter1", "hunter2"])
      for (const [key, value] of secretsWith(password)) await root.kv.put(key, toBytes(value));
    await open("changes", "root");
    await page.getByRole("article").first().waitFor();
    for (const [key] of secretsWith("hunter2")) {
      await page.goto(new URL(`keys?key=${key}&tab=history`, page.url()).href);
      await page.locator(".history .diff").waitFor();
      assertNoPassword(await page.locator(".history").innerText());
      assert.match(await page.locator(".history").innerText(), /hidden|Only the status or managed metadata/);
    }
  });
});
