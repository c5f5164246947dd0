/** Tests in Chromium that a person can read right-to-left text, long names and diffs, but no Secret. */

import assert from "node:assert/strict";
import type { Locator, Page } from "playwright-core";
import type { MetaStoreClient } from "../../../src/index.ts";
import type { TestCluster } from "../../../src/testing/index.ts";
import { until } from "../../support/harness/polling.ts";
import { assertNoPassword } from "../../support/kubernetes-secrets.ts";
import { startCluster } from "./built-package.ts";
import { assertAccessibleInBothThemes, drawnText, rightToLeft, useChromium } from "./chromium.ts";

/** Returns the characters of an element that are neither clipped, scrolled away nor covered. */
function visibleText(locator: Locator): Promise<string> {
  return locator.evaluate((element) => {
    const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
    let text = "";
    for (let node = walker.nextNode(); node !== null; node = walker.nextNode()) {
      for (const { 0: character, index } of node.textContent!.slice(0, 2_000).matchAll(/./gu)) {
        const range = new Range();
        range.setStart(node, index);
        range.setEnd(node, index + character.length);
        const { x, y, width, height } = range.getBoundingClientRect();
        if (document.elementFromPoint(x + width / 2, y + height / 2) === node.parentElement)
          text += character;
      }
    }
    return text;
  });
}

describe("Text in the web console", function () {
  this.timeout(120_000);
  const chromium = useChromium();
  let cluster: TestCluster;
  let client: MetaStoreClient;
  let page: Page;
  before(async () => {
    cluster = await startCluster({ members: 1 });
    client = cluster.connect();
  });
  after(() => cluster?.close());

  async function open(query: string, width = 1366): Promise<void> {
    const url = `http://${cluster.endpoints[0]}/ui/keys?${query}`;
    page = await chromium.open(url, { viewport: { width, height: 657 } });
  }
  const button = (name: string) => page.getByRole("button", { name, exact: true });
  const line = (text: string) => page.locator(".code-line", { hasText: text }).last();
  const editor = () => page.getByRole("textbox", { name: "Value" });
  const shows = (locator: Locator, pattern: RegExp) =>
    until(async () => pattern.test(await visibleText(locator)), `${pattern} is in view`, 15_000);
  const [name, person, timeout] = ["الاسم", "محمد", "مهلة"].map(rightToLeft);

  it("draws a right-to-left name before its value, in a value and in a diff", async () => {
    await client.put("rtl/json", '{"الاسم":"محمد","مهلة":30}');
    await client.put("rtl/yaml", "الاسم: محمد\nمهلة=30\nnote: שלום, עולם!");
    for (const tab of ["", "&tab=history"]) {
      await open(`key=rtl/json${tab}`);
      assert.equal(await drawnText(line("محمد")), `  "${name}": "${person}",`);
      assert.equal(await drawnText(line("30")), `  "${timeout}": 30`);
      await open(`key=rtl/yaml${tab}`);
      assert.equal(await drawnText(line("محمد")), `${name}: ${person}`);
      assert.equal(await drawnText(line("30")), `${timeout}=30`);
      assert.equal(await drawnText(line("note")), `note: ${rightToLeft("שלום, עולם!")}`);
    }
    await open("key=rtl/json&format=text");
    assert.equal(await drawnText(line("30")), `{"${name}":"${person}","${timeout}":30}`);
  });

  it("repeats typed right-to-left text in order, and stores only what was typed", async () => {
    const [key, value] = ["i18n/مصر/القاهرة/", '{"id":1,"الاسم":"محمد","مهلة":30}'];
    await open("");
    await page.getByRole("switch").click();
    await button("New key").click();
    await page.getByRole("textbox", { name: "Key" }).fill(key);
    await editor().fill(value);
    const [keyCopy, valueCopy] = [0, 1].map((at) => page.locator("dialog .reading-order > bdi").nth(at));
    assert.equal(await drawnText(keyCopy!), `i18n/${rightToLeft("مصر")}/${rightToLeft("القاهرة")}/`);
    assert.equal(await drawnText(valueCopy!), `{"id":1,"${name}":"${person}","${timeout}":30}`);
    await assertAccessibleInBothThemes(page);
    await button("Review").click();
    await button("Create").click();
    await page.getByRole("dialog").waitFor({ state: "detached" });
    assert.equal(String(await client.get(Buffer.from(key))), value);
  });

  it("shows a long name whole if it fits, and otherwise where it differs from its neighbours", async () => {
    const chinese = "生产环境数据库连接池最大连接数配置项目的名称";
    const names = ["eu-west", "us-east"].flatMap((region) =>
      [1, 2].map(
        (n) => `payments-gateway-production-cluster-${region}-connection-pool-settings-replica-${n}`,
      ),
    );
    for (const each of [...names, chinese]) await client.put(`long/${each}`, "v");
    await open("prefix=long/", 1600);
    const rows = page.getByRole("treeitem");
    await shows(rows.last(), new RegExp(chinese));
    for (const width of [1366, 390]) {
      await page.setViewportSize({ width, height: 657 });
      for (const [at, pattern] of [/eu-west.*1$/, /eu-west.*2$/, /us-east.*1$/, /us-east.*2$/].entries())
        await shows(page.getByRole("treeitem", { name: names[at]! }), pattern);
    }
    await assertAccessibleInBothThemes(page);
  });

  for (const width of [1366, 390]) {
    it(`opens both diffs of a conflict at their first changes, at ${width} px`, async () => {
      const fields = Object.fromEntries(Array.from({ length: 20 }, (_, at) => [`field${at}`, "old"]));
      const json = (changed = {}) => JSON.stringify({ ...fields, ...changed }, undefined, 2);
      await client.put("conflict", json());
      await open("key=conflict", width);
      await page.getByRole("switch").click();
      await button("Edit").click();
      await editor().fill(json({ field8: "mine", field18: "mine" }));
      await button("Review").click();
      await client.put("conflict", json({ field6: "theirs" }));
      await button("Save").click();
      await button("Save anyway").waitFor();
      const diffs = page.locator("dialog .diff");
      await shows(diffs.first(), /"field6": "old".*"field6": "theirs"/);
      await diffs.last().scrollIntoViewIfNeeded();
      await shows(diffs.last(), /"field6": "theirs".*"field6": "old"/);
    });

    it(`marks two bytes that were inserted into a line of 1 MB, at ${width} px`, async () => {
      const half = "0123456789".repeat(50_000);
      await client.put("line", `${half}\n${half}${half.slice(100_000)}`);
      await client.put("line", `${half}\n${half}XY${half.slice(100_000)}`);
      await open("key=line&tab=history", width);
      await page.locator(".diff").scrollIntoViewIfNeeded();
      await shows(page.locator(".diff ins mark"), /^XY$/);
      assert.equal(await page.locator(".diff .pager").count(), 0);
      await assertAccessibleInBothThemes(page);
    });
  }

  it("masks a Secret that is stored as YAML", async () => {
    for (const password of ["hunter1", "hunter2"])
      await client.put("yaml", `apiVersion: v1\nkind: Secret\nstringData:\n  password: ${password}\n`);
    await open("key=yaml&tab=history");
    const text = await page.locator(".history .diff").innerText();
    assertNoPassword(text);
    assert.match(text, /hidden, because it holds a Secret/);
  });

  it("shows the diff of a value that only refers to a Secret", async () => {
    for (const size of [10, 20])
      await client.put("reference", JSON.stringify({ data: { size }, tls: { kind: "Secret", name: "tls" } }));
    await open("key=reference&tab=history");
    assert.match(await page.locator(".history .diff").innerText(), /"size": 10\s+"size": 20/);
  });
});
