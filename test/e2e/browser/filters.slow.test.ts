/** Tests in Chromium that the filters and the links of the changes view find what a person means. */

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import type { MetaStoreClient } from "../../../src/index.ts";
import type { TestCluster } from "../../../src/testing/index.ts";
import { startCluster } from "./built-package.ts";
import { assertAccessibleInBothThemes, useChromium } from "./chromium.ts";

describe("The filters of the web console's changes view", function () {
  this.timeout(120_000);
  const chromium = useChromium();
  let cluster: TestCluster;
  let client: MetaStoreClient;
  let page: Page;
  const urlOf = (path: string) => `http://${cluster.endpoints[0]}${path}`;
  async function put(key: string, body: string, author: string, note: string): Promise<void> {
    const headers = { "Metastore-Author": author, "Metastore-Note": encodeURIComponent(note) };
    assert.ok((await fetch(urlOf(`/v1/keys/${key}`), { method: "PUT", headers, body })).ok);
  }
  before(async () => {
    cluster = await startCluster({ members: 1 });
    client = cluster.connect();
    await put("app/pool", "20", "carol", "Hotfix for the pool size (OPS-112)");
    await put("app/cache", "on", "dave", "Größe of the cache");
  });
  after(() => cluster?.close());

  async function open(query = "", width = 1366): Promise<void> {
    const options = { viewport: { width, height: 657 }, timezoneId: "Asia/Kolkata" };
    page = await chromium.open(urlOf(`/ui/changes?${query}`), options);
  }
  const entry = (text: string) => page.getByRole("article").filter({ hasText: text });
  const findsNothing = () => page.getByText("No matching changes").waitFor();

  it("includes the whole minute of a time, and the whole day of a date", async () => {
    await open("prefix=app/pool");
    const [day, minute] = /(\S+) (\d\d:\d\d)/
      .exec(await entry("Hotfix").locator("time").innerText())!
      .slice(1);
    for (const text of [`${day}T${minute}`, `${day} ${minute}`, day!]) {
      await page.getByLabel("Since").fill("2020-01-01T00:00");
      await page.waitForURL(/since=2019/);
      await page.getByLabel("Until").fill("2020-01-02T00:00");
      await findsNothing();
      await page.getByLabel("Until").fill(text);
      await entry("Hotfix").waitFor();
      await page.getByLabel("Since").fill(text);
      await page.waitForURL((url) => !url.search.includes("since=2019"));
      await page.reload();
      await entry("Hotfix").waitFor();
    }
    assert.equal(await page.getByLabel("Until").inputValue(), day);
  });

  it("says why a period cannot be searched", async () => {
    await open("since=2020-01-02T00:00&until=2020-01-01T00:00");
    await page.getByText("Since is later than Until").waitFor();
    for (const text of ["2020-02-31", "last week"]) {
      await page.getByLabel("Until").fill("2020-03-01");
      await findsNothing();
      await page.getByLabel("Until").fill(text);
      await page.getByText("Until is not a date").waitFor();
    }
    await assertAccessibleInBothThemes(page);
  });

  it("matches words and authors regardless of case, order and surrounding spaces", async () => {
    await open();
    for (const [label, texts, other] of [
      ["Words in the note", ["hotfix", "Hotfix pool", "pool ", " SIZE  hotfix", "112"], "GRÖSSE"],
      ["Author", ["Carol", "carol ", " Carol (unverified, 127.0.0.1) "], "DAVE"],
    ] as const) {
      for (const text of texts) {
        await page.getByLabel(label).fill(other);
        await entry("Hotfix").waitFor({ state: "detached" });
        await entry("Größe").waitFor();
        await page.getByLabel(label).fill(text);
        await entry("Größe").waitFor({ state: "detached" });
        await entry("Hotfix").waitFor();
      }
      await page.getByLabel(label).fill("hotfix cache");
      await findsNothing();
      await page.getByLabel(label).fill(" ");
      await entry("Größe").waitFor();
    }
  });

  it("leaves the REST API's note and author exact", async () => {
    for (const [query, count] of [
      ["note=Hotfix", 1],
      ["note=hotfix", 0],
      ["note=Hotfix%20pool", 0],
      ["author=carol", 1],
      ["author=Carol", 0],
    ] as const) {
      const { sets } = await (await fetch(urlOf(`/v1/changes?${query}`))).json();
      const { changes } = await (await fetch(urlOf(`/v1/changes/keys?from=1&to=3&${query}`))).json();
      assert.deepEqual([sets.length, changes.length], [count, count], query);
    }
  });

  it("undoes only the chosen entry if others match the filters too", async () => {
    await put("twins/a", "1", "erin", "Raise the limit");
    await put("twins/b", "1", "Erin", "Raise the limit");
    await put("twins/c", "1", "erin", "raise the limit");
    await open("author=ERIN&note=limit%20RAISE");
    await page.getByRole("article").nth(2).waitFor();
    await entry("twins/a").getByRole("button", { name: "Undo…" }).click();
    await page.getByRole("dialog").getByRole("switch").click();
    await page.getByRole("button", { name: "Delete 1 key", exact: true }).click();
    await page.getByRole("dialog").getByText("Undone.", { exact: true }).waitFor();
    const exist = await Promise.all(
      ["a", "b", "c"].map(async (name) => !!(await client.get(`twins/${name}`))),
    );
    assert.deepEqual(exist, [false, true, true]);
  });

  it("explains that the words are longer than any note", async () => {
    await open();
    await page.getByLabel("Words in the note").fill("é".repeat(101));
    await page.getByText("A note has at most 200 bytes").waitFor();
    assert.equal(await page.getByRole("button", { name: "Retry" }).count(), 0);
  });

  it("links to one entry, which later changes do not extend", async () => {
    await put("linked/a", "1", "frank", "first try");
    await open("prefix=linked/&note=TRY");
    const href = await entry("linked/a").getByRole("link", { name: /^ID / }).getAttribute("href");
    await put("linked/b", "1", "frank", "first try");
    await page.goto(urlOf(href!));
    await entry("linked/a").waitFor();
    assert.match((await page.getByRole("article").allInnerTexts()).join("|"), /^Created 1 key[^|]*$/);
    await assertAccessibleInBothThemes(page);
    await page.getByRole("link", { name: "Show all changes" }).click();
    await entry("Hotfix").waitFor();
    await page.goto(urlOf("/ui/changes?id=2.aaaaa"));
    await page.getByText("does not match the changes here").waitFor();
  });

  it("does not scroll sideways at 320 px for a user who has signed in", async () => {
    const guarded = await startCluster({ members: 1, flags: { "bcrypt-cost": 4 } });
    try {
      const root = guarded.connect();
      await root.kv.put(`narrow/${"long".repeat(30)}/key`, "1", { note: "word".repeat(40) });
      await root.auth.roleAdd("root");
      await root.auth.userAdd("root", "root-secret");
      await root.auth.userGrantRole("root", "root");
      await root.auth.enable();
      const viewport = { width: 320, height: 657 };
      page = await chromium.open(`http://${guarded.endpoints[0]}/ui/changes`, { viewport });
      await page.getByLabel("User name").fill("root");
      await page.getByLabel("Password").fill("root-secret");
      await page.keyboard.press("Enter");
      await entry("narrow/").getByRole("button", { name: "Show diffs" }).click();
      await page.locator(".diff").waitFor();
      await page.getByRole("button", { name: "Filters" }).click();
      await page.getByLabel("Until").waitFor();
      assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 320);
    } finally {
      await guarded.close();
    }
  });
});
