/** Tests that the console's dialogs do only what the user meant, lose no input, and report what has happened. */

import assert from "node:assert/strict";
import type { MetaStoreClient } from "../../../src/index.ts";
import type { TestCluster } from "../../../src/testing/index.ts";
import { prefix, startCluster } from "./built-package.ts";
import { useChromium } from "./chromium.ts";
import { ConsoleUser, putNumbered } from "./console-user.ts";

for (const viewport of [
  { width: 1366, height: 657 },
  { width: 390, height: 844 },
]) {
  describe(`The web console's dialogs at ${viewport.width}x${viewport.height}`, function () {
    this.timeout(120_000);
    const chromium = useChromium();
    let cluster: TestCluster;
    let client: MetaStoreClient;
    let user: ConsoleUser;
    before(async () => {
      cluster = await startCluster({ members: 1 });
      client = cluster.connect();
    });
    after(() => cluster?.close());

    async function open(path: string): Promise<void> {
      user = new ConsoleUser(await chromium.open(`http://${cluster.endpoints[0]}/ui/${path}`, { viewport }));
    }
    async function startWrite(query: string, action: string): Promise<void> {
      await open(`keys?${query}`);
      await user.page.getByRole("switch").click();
      await user.page.getByRole("button", { name: action, exact: true }).click();
    }
    const editor = () => user.dialog.getByRole("textbox", { name: "Value" });
    async function review(key: string, text: string, action = "Edit"): Promise<void> {
      await startWrite(`key=${key}`, action);
      await editor().fill(text);
      await user.choose("Review");
    }
    const stored = async (key: string) => (await client.kv.range(key)).kvs[0]?.value.toString();
    const title = () => user.dialog.getByRole("heading", { level: 2 }).innerText();

    /** Overwrites some keys by mistake, and opens the plan that undoes that. */
    async function planUndo(under: string, count: number): Promise<void> {
      await putNumbered(client, under, count, "good", "setup");
      await putNumbered(client, under, count, "bad", "mistake");
      await open(`changes?prefix=${under}`);
      await user.openPlan("mistake");
    }
    async function leaveOutWithNote(key: string): Promise<void> {
      await user.dialog.getByLabel(`Include ${key}`).uncheck();
      await user.dialog.getByLabel("Note").fill("OPS-1");
    }
    async function assertChoicesKept(key: string): Promise<void> {
      assert.equal(await user.dialog.getByLabel(`Include ${key}`).isChecked(), false);
      assert.equal(await user.dialog.getByLabel("Note").inputValue(), "OPS-1");
    }

    describe("with one gesture", () => {
      /** Sends the second click of a double click to a button, however long ago the first one was. */
      async function clickAgainOn(name: string): Promise<void> {
        await user.button(name).hover();
        await user.page.mouse.down({ clickCount: 2 });
        await user.page.mouse.up({ clickCount: 2 });
      }
      async function assertStillAsks(name: string): Promise<void> {
        assert.equal(await user.button(name).and(user.page.locator(":not([aria-busy=true])")).count(), 1);
      }

      it("pass neither the diff nor a conflict at a double click", async () => {
        await client.put("double/save", "old");
        await review("double/save", "mine");
        await client.put("double/save", "theirs");
        await clickAgainOn("Save");
        await assertStillAsks("Save");
        await user.choose("Save");
        await clickAgainOn("Save anyway");
        await assertStillAsks("Save anyway");
        assert.equal(await stored("double/save"), "theirs");
        await user.assertDialogFits();

        await user.choose("Save anyway");
        await user.dialog.waitFor({ state: "detached" });
        assert.equal(await stored("double/save"), "mine");
      });

      it("do not delete a changed key at a double tap, whose clicks the browser does not count", async () => {
        await client.put("double/delete", "old");
        await startWrite("key=double/delete", "Delete");
        await client.put("double/delete", "theirs");
        await user.button("Delete").hover();
        await user.page.clock.install({ time: 0 });
        await user.page.clock.pauseAt(3_600_000);
        await user.choose("Delete");
        await user.button("Delete anyway").click({ force: true });
        await assertStillAsks("Delete anyway");
        assert.equal(await stored("double/delete"), "theirs");
      });

      it("do not act on a key that is held down since the previous step", async () => {
        await client.put("held", "old");
        await review("held", "mine");
        const { keyboard } = user.page;
        await client.put("held", "theirs");
        await user.button("Save").focus();
        await keyboard.down("Enter");
        await user.button("Save anyway").focus();
        await keyboard.down("Enter");
        await keyboard.up("Enter");
        await assertStillAsks("Save anyway");

        for (let count = 0; count < 2; count++) await keyboard.down("Escape");
        await keyboard.up("Escape");
        await assertStillAsks("Discard");
        assert.equal(await stored("held"), "theirs");
      });

      it("do not open the undo of an undo at a double click on its confirmation", async () => {
        await planUndo("double/undo/", 1);
        await user.choose("Overwrite 1 key");
        await clickAgainOn("Undo this undo…");
        assert.equal(await title(), "Result of the undo");
      });
    });

    describe("with the user's input", () => {
      it("keep an edit after the browser's Back button, and ask before a reload", async () => {
        await open("leases");
        await user.page.getByRole("link", { name: "Keys" }).click();
        await user.page.getByRole("switch").click();
        await user.page.getByRole("button", { name: "New key" }).click();
        assert.equal(await user.isAskedBeforeLeaving(), false);
        await editor().fill("typed");
        await user.page.goBack();
        await user.page.locator("h1", { hasText: "Leases" }).waitFor();
        assert.equal(await user.isAskedBeforeLeaving(), true);
        assert.equal(await editor().inputValue(), "typed");
        await user.choose("Cancel", "Discard");
        assert.equal(await user.isAskedBeforeLeaving(), false);
      });

      it("ask before they discard the name of a new key", async () => {
        await startWrite("", "New key");
        await user.dialog.getByRole("textbox", { name: "Key" }).fill("a/long/name");
        await user.choose("Cancel");
        await assert.doesNotReject(user.sees("Discard your text?"));
      });

      for (const way of ["its result", "the list", "the list without its prefix"]) {
        it(`continue a stopped undo from ${way} with the same keys and note`, async () => {
          const under = `stopped/${way.length}/`;
          await planUndo(under, 300);
          await leaveOutWithNote(`${under}003`);
          await user.onWrite(1, (route) => user.choose("Stop").then(() => route.continue()));
          await user.choose("Overwrite 299 keys");
          await user.sees("Not written yet: 171 keys.");
          await user.assertDialogFits();
          if (way === "its result") await user.choose("Continue…");
          else {
            await user.choose("Close");
            if (way === "the list without its prefix") {
              await user.page.getByRole("link", { name: "Changes", exact: true }).click();
              await user.page
                .getByText(/^ID [^@]+$/)
                .first()
                .waitFor();
            }
            await user.openPlan("mistake");
          }
          await assertChoicesKept(`${under}003`);
          await user.choose("Overwrite 171 keys");
          await user.sees("Restored the earlier state of 171 keys.");
          const { kvs } = await client.kv.range(prefix(under));
          const bad = kvs.filter(({ value }) => String(value) === "bad").map(({ key }) => String(key));
          assert.deepEqual(bad, [`${under}003`]);
          if (way === "the list without its prefix") {
            // The choices belong to the narrower undo, which keeps them until the user discards them.
            await user.choose("Close");
            await user.page.getByRole("button", { name: "Discard…" }).click();
            await user.page.getByText("Discard your selection and note?").waitFor();
            await user.page.getByRole("button", { name: "Discard", exact: true }).click();
            await user.page.getByText("An undo is not finished.").waitFor({ state: "detached" });
          }
          assert.equal(await user.isAskedBeforeLeaving(), false);
        });
      }

      it("keep the choices in a plan after Retry and the Back button, and ask before discarding them", async () => {
        await putNumbered(client, "retry/", 3, "bad", "mistake");
        await client.put("retry/002", "later");
        await open("keys?prefix=retry/");
        await user.page.getByRole("link", { name: "Recent changes" }).click();
        await user.openPlan("mistake");
        await leaveOutWithNote("retry/000");
        await user.page.route(/\/v1\/txn/, (route) => route.abort(), { times: 1 });
        await user.dialog.getByLabel("Overwrite the later changes").click();
        await user.choose("Retry");
        await assertChoicesKept("retry/000");

        await user.page.goBack();
        assert.equal(await user.isAskedBeforeLeaving(), true);
        await user.page.getByRole("button", { name: "Continue…" }).click();
        await assertChoicesKept("retry/000");
        await user.choose("Cancel");
        await user.assertDialogFits();
        await user.choose("Discard");
        assert.equal(await user.isAskedBeforeLeaving(), false);
      });
    });

    describe("with a write that is not applied", () => {
      it("name the quota that has rejected a write, and lead back to the editor", async () => {
        await client.put("quota/a", "");
        await client.quotas.set("quota/", { maxKeys: 1 });
        await review("quota/b", "mine", "Create the key");
        await user.choose("Create");
        await user.sees(/"quota\/" holds 1 of at most 1 keys/);
        assert.doesNotMatch(await user.dialog.innerText(), /unknown|not confirmed|compact/);
        await user.assertDialogFits();
        await user.choose("Back to the editor");
        assert.equal(await editor().inputValue(), "mine");
      });

      it("name the quota of keys that has stopped an undo, and continue once it is raised", async () => {
        await putNumbered(client, "few/", 3, "good", "setup");
        await client.kv.delete(prefix("few/"), { note: "mistake" });
        await client.quotas.set("few/", { maxKeys: 2 });
        await open("changes?prefix=few/");
        await user.openPlan("mistake");
        await user.choose("Create 3 keys");
        await user.sees("Not written yet: 3 keys.");
        assert.match(await user.dialog.innerText(), /"few\/" holds 0 of at most 2 keys.*quota set/s);
        assert.doesNotMatch(await user.dialog.innerText(), /deletions|compact/);
        await user.assertDialogFits();
        await client.quotas.set("few/", { maxKeys: 3 });
        await user.choose("Continue…", "Create 3 keys");
        await user.sees(/^Undone\.$/);
      });

      for (const [action, verb, theirs] of [
        ["Edit", "Save", ["theirs"]],
        ["Edit", "Save", ["theirs", "theirs again"]],
        ["Create the key", "Create", ["theirs"]],
      ] as const) {
        it(`tell the loser of a race that ${verb} was not applied, after ${theirs.join(" and ")}`, async () => {
          const key = `race/${verb}/${theirs.length}`;
          if (action === "Edit") await client.put(key, "old");
          await review(key, "mine", action);
          await user.page.route(/\/v1\/keys\//, async (route) => {
            if (route.request().method() === "PUT") for (const value of theirs) await client.put(key, value);
            await route.continue();
          });
          await user.choose(verb);
          assert.match(await user.dialog.getByRole("alert").innerText(), /Your change was not applied/);
        });
      }

      it("do not offer to create a key that is known to exist", async () => {
        await review("exists", "mine", "Create the key");
        await client.put("exists", "theirs");
        await user.choose("Create", "Back to the editor", "Review");
        assert.equal(await title(), "Replace the value?");
        await user.sees("The key already exists.");
        await user.assertDialogFits();
        await user.choose("Replace");
        await user.dialog.waitFor({ state: "detached" });
        assert.equal(await stored("exists"), "mine");
      });
    });

    describe("with the plan of an undo", () => {
      it("show a merged undo as done, and do not offer to overwrite the kept field", async () => {
        await client.kv.put("merged/a", '{"timeout":30,"size":1}');
        await client.kv.put("merged/a", '{"timeout":0,"size":1}', { note: "mistake" });
        await client.kv.put("merged/a", '{"timeout":0,"size":8}', { note: "resize" });
        await open("changes?prefix=merged/");
        await user.openPlan("mistake");
        await user.dialog.getByLabel("Merge 1 key").check();
        await user.choose("Overwrite 1 key", "Close");
        await user.openPlan("mistake");
        assert.doesNotMatch(await user.dialog.innerText(), /conflict|Overwrite/);
        await user.sees("These changes are already undone.");
        await user.assertDialogFits();
      });

      it("find keys in a plan, and leave out only those that match", async () => {
        await planUndo("Search/", 300);
        await user.dialog.getByRole("searchbox").fill(" search/29");
        await user.sees("10 of 300 keys match.");
        await user.button("Overwrite 300 keys").waitFor();
        await user.dialog.getByLabel("Include all").uncheck();
        await user.assertDialogFits();
        await user.choose("Overwrite 290 keys");
        await user.sees("Restored the earlier state of 290 keys.");
        assert.deepEqual([await stored("Search/289"), await stored("Search/290")], ["good", "bad"]);
      });

      it("show how much of a plan has been read", async () => {
        await putNumbered(client, "progress/", 300, "bad", "mistake");
        await open("changes?prefix=progress/");
        const { promise: isReleased, resolve: release } = Promise.withResolvers<void>();
        await user.page.getByRole("article").waitFor();
        await user.onRead(2, (route) => isReleased.then(() => route.continue()));
        await user.page.getByRole("button", { name: "Undo…" }).click();
        await user.sees(/Read \d+ changes and 128 keys so far/);
        await user.assertDialogFits();
        release();
        await user.button("Delete 300 keys").waitFor();
      });

      it("return the focus to the entry after Escape in the result", async () => {
        await planUndo("focus/", 1);
        await user.choose("Overwrite 1 key");
        const entry = user.page.locator("article", { hasText: "mistake" });
        await entry.getByText("Undone", { exact: true }).waitFor();
        await user.page.keyboard.press("Escape");
        await user.dialog.waitFor({ state: "detached" });
        assert.ok(await entry.evaluate((element) => element.contains(document.activeElement)));
      });
    });
  });
}
