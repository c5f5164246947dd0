/** Lists and undoes in the web console, and reports what the page has shown. */

import type { Browser, Locator, Page } from "playwright-core";
import { until } from "../../support/harness/polling.ts";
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
    const older = end.locator("button:not([aria-busy=true])", { hasText: "Older changes" });
    await until(
      async () => {
        await older.evaluateAll((buttons) => (buttons as unknown as { click(): void }[])[0]?.click());
        return !(await end.innerText()).includes("Older changes");
      },
      "the list is complete",
      TIMEOUT_MS,
    );
    this.#site.log.push(`console: ${page.url()}`, await page.innerText(".changes"));
    const ids = await page.locator("article .change-set-id").allInnerTexts();
    const effects = await page.locator("article .change-set-heading strong").allInnerTexts();
    const texts = await page.locator("article:has(.change-set-id)").allInnerTexts();
    return {
      sets: ids.map((text, index) => ({
        id: text.replace("ID ", ""),
        effect: effects[index]!,
        text: texts[index]!,
      })),
      busyKeys: await page.locator(".busy-keys summary .key-text").allInnerTexts(),
    };
  }

  /** Undoes an entry of the list that is on the page. */
  async undo(id: string, overwrites: boolean): Promise<Report> {
    const page = this.#page;
    const dialog = page.getByRole("dialog");
    await page.getByLabel(`Change set ${id}`, { exact: true }).getByRole("button", { name: "Undo…" }).click();
    await dialog.getByRole("switch").check();
    const overwrite = dialog.getByLabel("Overwrite the later changes");
    if (overwrites && (await overwrite.isVisible())) await overwrite.check();
    const confirm = dialog.locator(".button-primary:not([aria-busy=true])");
    const hasWrites = await confirm.isEnabled();
    const planText = await dialog.innerText();
    this.#site.log.push(`console: undo ${id}`, planText);
    const warnings = await authorsIn(dialog, /discards a later change by ([^;]+)/);
    await this.#site.ledger.claim(() => undefined);
    if (hasWrites) {
      await confirm.click();
      await dialog.getByText("Result of the undo").waitFor();
      this.#site.log.push(await dialog.innerText());
    }
    const kept = [
      ...(await authorsIn(dialog, /(?:keeps a later|goes back only to a) change by ([^;]+)/)).keys(),
    ];
    const isComplete = hasWrites
      ? await dialog.locator("strong", { hasText: /^Undone\.$/ }).isVisible()
      : kept.length === 0;
    await page.keyboard.press("Escape");
    return { isComplete, kept, warnings, planText };
  }

  close(): Promise<void> {
    return this.#page.close();
  }
}

/** Returns the keys under the headings that match `remark`, each with the authors that the pattern captures. */
async function authorsIn(dialog: Locator, remark: RegExp): Promise<Map<string, string[]>> {
  const found = new Map<string, string[]>();
  for (const group of await dialog.locator(".step-group", { hasText: remark }).all()) {
    const authors = remark.exec(await group.locator("h3").innerText())![1]!.split(", ");
    for (const key of await group.locator("button > .key-text").allInnerTexts()) found.set(key, authors);
  }
  return found;
}
