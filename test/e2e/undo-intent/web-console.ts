/** Lists and undoes in the web console, and reports what the page has shown. */

import type { Browser, Page } from "playwright-core";
import type { Adapter, Filter, Listing } from "./adapters.ts";
import type { Report } from "./judge.ts";
import { OPERATOR, PASSWORD, type Site, TIMEOUT_MS } from "./site.ts";

export class WebConsole implements Adapter {
  readonly name = "console";
  readonly #site: Site;
  readonly #page: Page;

  private constructor(site: Site, page: Page) {
    this.#site = site;
    this.#page = page;
  }

  static async open(site: Site, browser: Browser): Promise<WebConsole> {
    const page = await browser.newPage({ baseURL: `http://${site.nextEndpoint()}`, reducedMotion: "reduce" });
    page.setDefaultTimeout(TIMEOUT_MS);
    return new WebConsole(site, page);
  }

  async list({ by, ...filter }: Filter): Promise<Listing> {
    const page = this.#page;
    const query = Object.entries({ ...filter, ...(by && { author: by }) }).map(
      ([name, value]) => `${name}=${encodeURIComponent(value)}`,
    );
    await page.goto(`/ui/changes?${query.join("&")}`);
    const [login, end] = [page.getByLabel("User name"), page.locator(".changes-end")];
    await login.or(end).waitFor();
    if (await login.isVisible()) {
      await login.fill(OPERATOR);
      await page.getByLabel("Password").fill(PASSWORD);
      await page.keyboard.press("Enter");
    }
    await end.filter({ hasNotText: "Older changes" }).waitFor();
    this.#site.log.push(`console: ${page.url()}`, await page.innerText(".changes"));
    const ids = await page.locator("article .change-set-id").allInnerTexts();
    return { sets: ids.map((text) => ({ id: text.replace("ID ", "") })), busyKeys: [] };
  }

  /** Undoes an entry of the list that is on the page. */
  async undo(id: string, overwrites: boolean): Promise<Report> {
    const page = this.#page;
    const dialog = page.getByRole("dialog");
    await page.getByLabel(`Change set ${id}`, { exact: true }).getByRole("button", { name: "Undo…" }).click();
    await dialog.getByRole("switch").check();
    const overwrite = dialog.getByLabel("Overwrite the later changes");
    if (overwrites && (await overwrite.isVisible())) await overwrite.check();
    const planText = await dialog.innerText();
    this.#site.log.push(`console: undo ${id}`, planText);
    const kept = await dialog
      .locator("details", { hasText: /^Keep/ })
      .locator("li > :first-child")
      .allTextContents();
    const confirm = dialog.getByRole("button", { name: /^Restore/ });
    if (await confirm.isEnabled()) {
      await confirm.click();
      await dialog.getByText("Result of the undo").waitFor();
    }
    await page.keyboard.press("Escape");
    return { isComplete: kept.length === 0, kept, warnings: new Map(), planText };
  }

  close(): Promise<void> {
    return this.#page.close();
  }
}
