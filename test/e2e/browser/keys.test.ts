/** Tests the web console's keys view in Chromium, against a real member. */

import assert from "node:assert/strict";
import type { Page, Route } from "playwright-core";
import type { MetaStoreClient } from "../../../src/index.ts";
import type { TestCluster } from "../../../src/testing/index.ts";
import { op, prefix, startCluster } from "./built-package.ts";
import { assertAccessibleInBothThemes, drawnText, rightToLeft, useChromium } from "./chromium.ts";

describe("The web console's keys view", function () {
  this.timeout(60_000);
  const chromium = useChromium();
  let cluster: TestCluster;
  let client: MetaStoreClient;
  let page: Page;
  before(async () => {
    cluster = await startCluster({ members: 1 });
    client = cluster.connect();
  });
  after(() => cluster?.close());

  async function open(query: string, width = 1440): Promise<void> {
    page = await chromium.open(`http://${cluster.endpoints[0]}/ui/keys?${query}`, {
      viewport: { width, height: 900 },
    });
  }
  const row = (name: string | RegExp) => page.getByRole("treeitem", { name, exact: true });
  const button = (name: string) => page.getByRole("button", { name, exact: true }).last();
  const shownValue = (text: string) => page.getByRole("region", { name: "Value" }).getByText(text).waitFor();
  const editor = () => page.getByRole("textbox", { name: "Value" });
  const stored = async (key: string | Buffer) => (await client.kv.range(key)).kvs[0];
  const storedText = async (key: string) => (await stored(key))?.value.toString();
  const put = async (key: string, value: string) => (await client.kv.put(key, value)).header.revision;

  async function edit(text: string): Promise<void> {
    await button("Edit").click();
    await editor().fill(text);
    await button("Review").click();
  }
  async function confirm(name: string): Promise<void> {
    const dialog = page.getByRole("dialog");
    await dialog.getByRole("button", { name, exact: true }).click();
    await dialog.waitFor({ state: "detached" });
  }

  it("browses with the keyboard, searches by prefix, and restores the view from its URL", async () => {
    await put("shop/api/config", '{"id":12345678901234567890,"tls":true}');
    await put("shop/api/motd", "hello");
    await put("shop/web", "");
    await open("prefix=shop/");
    await page.getByRole("tree").press("ArrowRight");
    await row("motd").waitFor();
    for (const key of ["ArrowRight", "ArrowDown", "ArrowUp", "Enter"]) await page.keyboard.press(key);
    await shownValue("12345678901234567890");
    assert.equal(await button("Edit").count(), 0, "the console opens read-only");
    await assertAccessibleInBothThemes(page);
    for (const key of ["ArrowLeft", "ArrowLeft"]) await page.keyboard.press(key);
    await row("motd").waitFor({ state: "detached" });

    await button("Hex").click();
    await page.getByRole("searchbox").fill("shop/api/c");
    await page.waitForURL(/prefix=shop\/api\/c/);
    await page.reload();
    await shownValue("7b 22 69 64");
    await row("config").waitFor();
    assert.equal(await page.getByRole("treeitem").count(), 1);
  });

  it("pages through a flat folder with a bounded number of rows in the DOM", async () => {
    for (let hundreds = 0; hundreds < 7; hundreds++) {
      const keys = Array.from({ length: 100 }, (_, at) => `flat/${hundreds}${String(at).padStart(2, "0")}`);
      await Promise.all(keys.map((key) => put(key, "")));
    }
    await open("prefix=flat/");
    while (!(await row("699").isVisible())) await page.getByRole("tree").press("End");
    assert.ok((await page.getByRole("treeitem").count()) < 100);
    await client.kv.delete("flat/698");
    await row("698").waitFor({ state: "detached" });
  });

  it("shows changes as they happen, also after the member has restarted", async () => {
    await put("live/a", "first");
    await open("prefix=live/&key=live/a");
    await page.getByText("Live", { exact: true }).waitFor();
    await put("live/a", "second");
    await put("live/b", "");
    await shownValue("second");
    await row("b").waitFor();

    await cluster.members[0].kill();
    await page.getByText("Reconnecting", { exact: true }).waitFor();
    await cluster.members[0].restart();
    await client.kv.delete("live/a");
    await page.getByText("This key does not exist").waitFor();
    await row("a").waitFor({ state: "detached" });
  });

  it("keeps the user's text in a conflict, and keeps the lease, the byte order mark and CRLF", async () => {
    const { id: lease } = await client.leases.grant(600);
    await client.kv.put("edit/a", "\ufeffone\r\n", { lease });
    await open("key=edit/a");
    await page.getByRole("switch").click();
    await edit("one\nmine\n");
    await client.kv.put("edit/a", "theirs", { lease });
    await button("Save").click();
    await page.getByRole("alert").getByText("Your change was not applied.").waitFor();
    assert.equal(await storedText("edit/a"), "theirs");
    await assertAccessibleInBothThemes(page);

    await button("Back to the editor").click();
    await page.keyboard.press("Escape");
    await button("Keep it").click();
    assert.equal(await editor().inputValue(), "one\nmine\n");
    await button("Review").click();
    await confirm("Save");
    assert.equal(await storedText("edit/a"), "\ufeffone\r\nmine\r\n");
    assert.equal((await stored("edit/a"))?.lease, lease);
  });

  it("reports a write whose response was lost as unknown, and then checks the key", async () => {
    await put("lost/a", "old");
    await open("key=lost/a");
    await page.getByRole("switch").click();
    await edit("new");
    await page.route(/keepLease/, (route) => route.abort(), { times: 1 });
    await button("Save").click();
    await page.getByText("The outcome is unknown.").waitFor();
    await button("Check the key").click();
    await page.getByText("The key has not changed so far").waitFor();

    await page.route(/keepLease/, (route) => route.fetch().then(() => route.abort()));
    await button("Try again").click();
    await button("Check the key").click();
    await page.getByText("The key now has this value.").waitFor();
    assert.equal((await stored("lost/a"))?.version, 2);
  });

  it("does not report an applied write as failed if the browser resends it and the copy is rejected", async () => {
    await put("resent/a", "old");
    await open("key=resent/a");
    await page.getByRole("switch").click();
    /** Saves `text`. The member applies the request, but the page gets only the response from `respond`. */
    async function saveResent(text: string, respond: (route: Route) => Promise<void>): Promise<void> {
      await edit(text);
      await page.route(/keepLease/, (route) => route.fetch().then(() => respond(route)), { times: 1 });
      await button("Save").click();
    }
    const json = { status: 429, code: "too-many-requests", detail: "too many requests", hint: "wait" };
    await saveResent("first", (route) =>
      route.fulfill({ status: json.status, contentType: "application/problem+json", json }),
    );
    await page.getByText("The key now has this value.").waitFor();
    await confirm("Close");
    await shownValue("first");

    await saveResent("second", (route) => put("resent/a", "theirs").then(() => route.continue()));
    assert.match(await page.getByRole("alert").innerText(), /may have been applied before that/);
    assert.equal((await stored("resent/a"))?.version, 4);
  });

  it("does not send a write if the key cannot be read first, and does not report its outcome as unknown", async () => {
    await put("unsent/a", "old");
    await open("key=unsent/a");
    await page.getByRole("switch").click();
    await edit("new");
    const json = { status: 503, code: "timeout", detail: "timed out", hint: "a write may have been applied" };
    await page.route(/keys\/\?key=unsent\/a$/, (route) =>
      route.fulfill({ status: json.status, contentType: "application/problem+json", json }),
    );
    await button("Save").click();
    assert.match(await page.getByRole("alert").innerText(), /^Timed out\. The cluster may have no leader/);
    assert.equal(await storedText("unsent/a"), "old");
  });

  for (const [tab, query] of [
    ["value", ""],
    ["history", "&tab=history"],
  ]) {
    it(`updates the ${tab} tab if the cluster is replaced by one with another value at the same revision`, async () => {
      await using original = await startCluster({ members: 1 });
      // The browser marks the requests that are redirected below as coming from another origin.
      await using replacement = await startCluster({ members: 1, flags: { cors: "*" } });
      const before = await original.connect().kv.put("a", "original value");
      const after = await replacement.connect().kv.put("a", "replacement value");
      assert.equal(after.header.revision, before.header.revision);
      page = await chromium.open(`http://${original.endpoints[0]}/ui/keys?key=a${query}`);
      await page.getByText("original value").waitFor();
      await page.getByText("Live", { exact: true }).waitFor();

      // Redirecting new requests replaces the cluster without a failed request, which is also what a hidden tab sees.
      await page.route(/\/v1\//, (route) =>
        route.continue({
          url: route.request().url().replace(original.endpoints[0]!, replacement.endpoints[0]!),
        }),
      );
      // An event on the watch that is still open makes the console read the key again.
      await original.connect().kv.put("a", "original value");
      await page.getByText("replacement value").waitFor();
    });
  }

  it("does not claim that a key is unchanged if it may have been created and deleted again", async () => {
    await open("key=gone/a");
    await page.getByRole("switch").click();
    await button("Create the key").click();
    await button("Review").click();
    await page.route(/keys\/\?key=gone/, async (route) => {
      if (route.request().method() !== "PUT") return route.continue();
      await route.fetch();
      await client.kv.delete("gone/a");
      await route.abort();
    });
    await button("Create").click();
    await button("Check the key").click();
    await page.getByText("another client may have deleted the key").waitFor();
  });

  it("shows diffs, restores an old version and a deleted value, and shows compacted revisions", async () => {
    const first = await put("old/a", '{"replicas":1,"zone":"a"}');
    await put("old/a", '{"replicas":2,"zone":"a"}');
    await open("key=old/a&tab=history");
    assert.deepEqual(
      [await page.locator("del").textContent(), await page.locator("ins").textContent()],
      ['  "replicas": 1,', '  "replicas": 2,'],
    );
    await page.getByRole("switch").click();
    await page.getByRole("link", { name: /^Created/ }).click();
    await button("Restore this version").waitFor();
    await assertAccessibleInBothThemes(page);
    await button("Restore this version").click();
    await confirm("Restore");
    await page.locator("dd").getByText("3", { exact: true }).waitFor();

    await button("Delete").click();
    await confirm("Delete");
    assert.equal(await stored("old/a"), undefined);
    await page.getByRole("link", { name: /^Deleted/ }).click();
    await button("Restore the deleted value").click();
    await confirm("Restore");
    assert.equal(await storedText("old/a"), '{"replicas":1,"zone":"a"}');

    await client.kv.compact(await put("old/b", ""));
    await page.goto(page.url().replace(/revision=\d+/, `revision=${first}`));
    await page.getByRole("heading", { name: `Revision ${first}`, exact: true }).waitFor();
    await page.getByText('"replicas": 1').waitFor();
  });

  it("shows the oldest version that is kept, and says where the history ends, if the change log is off", async () => {
    await using plain = await startCluster({ members: 1, flags: { "change-log-retention": "0" } });
    const { kv } = plain.connect();
    for (const value of ["first", "second", "third"]) await kv.put("k", value);
    await kv.compact(3);
    const url = `http://${plain.endpoints[0]}/ui/keys?key=k&tab=history`;
    page = await chromium.open(`${url}&revision=3`);
    await page.getByText("Changes before revision 4 are no longer kept.").waitFor();
    await page.locator(".history-change").getByText("second").waitFor();
    await page.goto(`${url}&revision=2`);
    await page.getByText("Revision 2 is no longer kept").waitFor();
  });

  it("displays hostile keys and values as distinct text, and can open and write each of them", async () => {
    const markup = "<img src=x onerror=alert(1)>";
    const names: [string | Buffer, string | RegExp][] = [
      [markup, markup],
      ["..", ".."],
      ["%2F+&#?", "%2F+&#?"],
      ["a\u202eb\n\0", String.raw`a\u{202e}b\n\x00`],
      [Buffer.from([0xff]), String.raw`\xff`],
      [String.raw`\xff`, String.raw`\\xff`],
      ["k".repeat(20_000), /^k+…19,620 bytes…k+$/],
    ];
    const keyOf = (name: string | Buffer) => Buffer.concat([Buffer.from("evil/"), Buffer.from(name)]);
    for (const [index, [name]] of names.entries())
      await client.kv.put(keyOf(name), `${markup}\u202e${index}`);
    await open("prefix=evil/");
    for (const [index, [, shown]] of names.entries()) {
      await row(shown).click();
      await shownValue(`${markup}\\u{202e}${index}`);
    }
    await page.reload();
    await page.getByRole("switch").click();
    await edit(String.raw`\xfe\r`);
    await confirm("Save");
    assert.deepEqual((await stored(keyOf(names.at(-1)![0])))?.value, Buffer.from([0xfe, 0x0d]));

    await button("New key").click();
    await page.getByRole("textbox", { name: "Key" }).fill(String.raw`evil/../\xc3`);
    await editor().fill("new");
    await button("Review").click();
    await confirm("Create");
    await shownValue("new");
    assert.equal((await stored(keyOf(Buffer.from("../\xc3", "latin1"))))?.value.toString(), "new");
    assert.equal(await page.locator("img").count(), 0);
  });

  it("shows a large value in parts, on a phone without scrolling sideways", async () => {
    await put("large", `${"x".repeat(1_000_000)}the end`);
    await open("key=large", 390);
    await page.getByRole("spinbutton").fill("31");
    await page.keyboard.press("Enter");
    await shownValue("the end");
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390);
    await page.getByRole("link", { name: "Back to the keys" }).click();
    await row("large").waitFor();
  });

  const [hebrew, arabic] = ["שלום", "مفتاح"];
  const names = [
    [`rtl/${hebrew}`, `rtl/${rightToLeft(hebrew)}`],
    [`rtl/${hebrew}/${arabic}/12`, `rtl/${rightToLeft(hebrew)}/${rightToLeft(arabic)}/12`],
    [`rtl/${hebrew} ${arabic}`, `rtl/${rightToLeft(`${hebrew} ${arabic}`)}`],
    [`rtl/a1${hebrew}`, `rtl/a1${rightToLeft(hebrew)}`],
    [`rtl/a${hebrew}1`, `rtl/a${rightToLeft(hebrew)}1`],
    [`rtl/${hebrew}\u202eab`, `rtl/${rightToLeft(hebrew)}\\u{202e}ab`],
  ] as const;
  for (const [key, drawn] of names) {
    it(`draws right-to-left words as they are read, and folders and digits in the order of the bytes: ${encodeURI(key)}`, async () => {
      await open(`key=${encodeURIComponent(key)}`);
      assert.equal(await drawnText(page.locator("h2 .key-text")), drawn);
    });
  }

  it("shows and edits emoji sequences as typed, and marks the same characters elsewhere", async () => {
    const emoji = "👩\u200d👩\u200d👧❤\ufe0f";
    await put(`emoji/${emoji}`, `family ${emoji}`);
    await put("emoji/a\u200db\ufe0f", "");
    await open("prefix=emoji/");
    await row(String.raw`a\u{200d}b\u{fe0f}`).waitFor();
    await row(emoji).click();
    await shownValue(`family ${emoji}`);
    assert.equal(await page.locator(".detail-pane .escape").count(), 0);
    await page.getByRole("switch").click();
    await button("Edit").click();
    assert.equal(await editor().inputValue(), `family ${emoji}`);
  });

  it("scrolls the tree to the key in the URL without listing the keys before it", async () => {
    const numbers = Array.from({ length: 2_000 }, (_, at) => String(at).padStart(4, "0"));
    const keys = numbers.flatMap((number) => [`far/${number}/k`, `far/1500/item-${number}`]);
    for (let at = 0; at < keys.length; at += 125)
      await client.txn({ then: keys.slice(at, at + 125).map((key) => op.put(key, "")) });
    await open("prefix=far/&key=far/1500/item-1800");
    const selected = page.getByRole("treeitem", { selected: true });
    assert.equal(await selected.innerText(), "item-1800");
    const box = (await selected.boundingBox())!;
    assert.ok(box.y > 0 && box.y + box.height < 900, "the row is on the screen");
    await page.getByText("4,000 keys").waitFor();
    await assertAccessibleInBothThemes(page);

    await row("Show earlier keys").last().click();
    await row("item-0000").waitFor();
    await row("Show earlier keys").click();
    await row(/^0000\//).waitFor();
  });

  it("shows the time to live of a key's lease, and the time that remains", async () => {
    const { id: lease } = await client.leases.grant(7_200);
    await client.kv.put("leased", "v", { lease });
    await open("key=leased");
    const metadata = page.locator(".detail-metadata");
    await metadata.getByText("Time to live2 h").waitFor();
    await metadata
      .getByRole("timer")
      .filter({ hasText: /^1 h 59 min$/ })
      .waitFor();
  });

  const mixedScripts = "word שלום 日本語 مفتاح слово ".repeat(23_000);
  const binary = Buffer.from(Array.from({ length: 1_000_000 }, (_, at) => (at * 7) % 256));
  for (const [kind, value, typed, added] of [
    ["one line of mixed scripts", Buffer.from(mixedScripts), "ab", "ab"],
    ["binary data", binary, "61 62 ", "ab"],
  ] as const) {
    it(`edits 1 MB of ${kind} in parts, which are small enough for the browser to lay out`, async () => {
      await client.kv.put("megabyte", value);
      await open("key=megabyte");
      await page.getByRole("switch").click();
      await button("Edit").click();
      assert.ok((await editor().inputValue()).length < value.length / 10);
      await editor().press("Control+Home");
      await page.keyboard.type(typed);
      const part = page.getByRole("dialog").getByRole("spinbutton");
      await part.fill((await part.getAttribute("max"))!);
      await part.press("Enter");
      await editor().press("Control+End");
      await page.keyboard.type(typed);
      await button("Review").click();
      await confirm("Save");
      const expected = Buffer.concat([Buffer.from(added), value, Buffer.from(added)]);
      assert.ok((await stored("megabyte"))?.value.equals(expected));
    });
  }

  it("replaces all parts of a large value with a large text that the user inserts", async () => {
    await put("replaced", "x".repeat(500_000));
    await open("key=replaced");
    await page.getByRole("switch").click();
    await button("Edit").click();
    await button("Clear all parts").click();
    await editor().focus();
    await page.keyboard.insertText(mixedScripts);
    assert.ok((await editor().inputValue()).length < mixedScripts.length / 10);
    await button("Review").click();
    await confirm("Save");
    assert.ok((await storedText("replaced")) === mixedScripts);
  });

  it("keeps a part number that the user is typing when the value changes", async () => {
    await put("parts", "x".repeat(100_000));
    await open("key=parts");
    const part = page.getByRole("spinbutton");
    await part.fill("3");
    await put("parts", `changed${"x".repeat(100_000)}`);
    await shownValue("changed");
    assert.equal(await part.inputValue(), "3");
    await page.keyboard.press("Enter");
    await button("Next part").click();
    assert.equal(await part.inputValue(), "4");
  });

  // This test is last because it enables authentication.
  it("starts a restricted user at the permitted keys, limits editing to them, and keeps an edit when the token expires", async () => {
    for (const key of ["team/a/config", "motd", "secret"]) await put(key, `value of ${key}`);
    const { auth } = client;
    await auth.roleAdd("team");
    await auth.roleGrantPermission("team", "readWrite", prefix("team/a/"));
    await auth.roleGrantPermission("team", "read", "motd");
    for (const [user, role] of [
      ["root", "root"],
      ["ann", "team"],
    ] as const) {
      await auth.userAdd(user, "password");
      await auth.userGrantRole(user, role);
    }
    await auth.enable();
    await open("key=secret");
    const signIn = async (password: string) => {
      await page.getByLabel("User").fill("ann");
      await page.getByLabel("Password").fill(password);
      await page.keyboard.press("Enter");
    };
    await signIn("password");
    await page.getByText("Your roles do not allow you to read this key.").waitFor();
    assert.deepEqual(await page.getByRole("treeitem").allTextContents(), ["motd", "team/a/"]);

    await page.getByRole("switch").click();
    await row("motd").click();
    await page.getByText("Your roles cannot change this key").waitFor();
    await row("team/a/").click();
    await row("config").click();
    await edit("changed");
    const root = cluster.connect({ user: { name: "root", password: "password" } });
    await root.auth.userChangePassword("ann", "another");
    // Any request now finds that the token is invalid.
    await page.evaluate('document.querySelector("dialog .button-primary")?.click()');
    await signIn("another");
    await page.getByText("is not finished").waitFor();
    await page.getByRole("switch").click();
    await confirm("Save");
    await shownValue("changed");
    await page.getByRole("searchbox").fill("sec");
    await page.getByText("Your roles do not allow you to list these keys.").waitFor();

    await button("New key").click();
    await page.getByRole("textbox", { name: "Key" }).fill("elsewhere");
    await button("Review").click();
    await button("Create").click();
    const refusal = await page.getByRole("dialog").getByRole("alert").innerText();
    assert.match(refusal, /^Permission denied\. Grant the permission to a role/);
    assert.doesNotMatch(refusal, /member|root/);
  });
});
