/** Runs the Chromium on the PATH for browser tests, and checks every page for violations of the console's rules. */

import assert from "node:assert/strict";
import axe from "axe-core";
import { type Browser, type BrowserContextOptions, chromium, type Locator, type Page } from "playwright-core";
import { findProgram } from "../../support/harness/programs.ts";
import { skipIf } from "../../support/harness/skip.ts";

export interface Chromium {
  /**
   * Opens `url` in a new browser profile, which is closed after the current test. The test fails if the page
   * throws, violates its Content-Security-Policy, or sends a request to an origin other than that of `url`.
   */
  open(url: string, options?: BrowserContextOptions): Promise<Page>;
}

/** Starts Chromium. Its sandbox is off by default, which allows running as root in a container. */
export function launchChromium(): Promise<Browser> {
  // Chromium would otherwise contact its vendor's services.
  const args = ["--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost"];
  return chromium.launch({ executablePath: findProgram("chromium")!, args });
}

/**
 * Adds hooks to the current suite that start and stop Chromium, or skip the suite if Chromium is not installed.
 */
export function useChromium(): Chromium {
  let browser: Browser | undefined;
  const violations: string[] = [];
  before(async function () {
    skipIf(this, findProgram("chromium") === undefined && "chromium is not on the PATH");
    this.timeout(60_000);
    browser = await launchChromium();
  });
  afterEach(async function () {
    const found = violations.splice(0);
    if (this.currentTest?.state === "failed") {
      for (const page of browser?.contexts().flatMap((context) => context.pages()) ?? [])
        console.log(`text of ${page.url()}:\n${(await page.innerText("body")).slice(0, 2_000)}`);
    }
    for (const context of browser?.contexts() ?? []) await context.close();
    violations.length = 0;
    assert.deepEqual(found, []);
  });
  after(() => browser?.close());
  return {
    async open(url, options) {
      const context = await browser!.newContext({ viewport: { width: 1440, height: 900 }, ...options });
      context.setDefaultTimeout(15_000);
      context.on("weberror", (error) => violations.push(`uncaught error: ${error.error().stack}`));
      context.on("request", (request) => {
        if (new URL(request.url()).origin !== new URL(url).origin)
          violations.push(`request to another origin: ${request.url()}`);
      });
      await context.exposeFunction("reportViolation", (text: string) => violations.push(text));
      await context.addInitScript(`addEventListener("securitypolicyviolation", (event) =>
        reportViolation("CSP violation: " + event.effectiveDirective + " " + event.blockedURI + " " + event.sample))`);
      const page = await context.newPage();
      await page.goto(url);
      return page;
    },
  };
}

/** Fails if axe-core finds a serious or critical accessibility problem in the page as it is now. */
export async function assertAccessible(page: Page): Promise<void> {
  await page.evaluate(`window.axe === undefined && (() => { ${axe.source} })()`);
  const { violations } = await page.evaluate<axe.AxeResults>(
    // With preloading, axe-core would request the style sheets again.
    'axe.run({ preload: false, resultTypes: ["violations"] })',
  );
  const problems = violations
    .filter(({ impact }) => impact === "serious" || impact === "critical")
    .flatMap(({ id, nodes }) => nodes.map(({ html, failureSummary }) => `${id}: ${html}\n${failureSummary}`));
  assert.deepEqual(problems, []);
}

/** Checks the accessibility of the page in the light and in the dark theme. */
export async function assertAccessibleInBothThemes(page: Page): Promise<void> {
  for (const colorScheme of ["light", "dark"] as const) {
    await page.emulateMedia({ colorScheme });
    await page.locator(`html[data-theme=${colorScheme}]`).waitFor();
    await assertAccessible(page);
  }
}

/** Returns the characters of an element that has one line, in the order in which they are drawn from left to right. */
export function drawnText(locator: Locator): Promise<string> {
  return locator.evaluate((element) => {
    const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT);
    const drawn: { character: string; left: number }[] = [];
    for (let node = walker.nextNode(); node !== null; node = walker.nextNode()) {
      for (const { 0: character, index } of node.textContent!.matchAll(/./gu)) {
        const range = new Range();
        range.setStart(node, index);
        range.setEnd(node, index + character.length);
        drawn.push({ character, left: range.getBoundingClientRect().left });
      }
    }
    drawn.sort((first, second) => first.left - second.left);
    return drawn.map(({ character }) => character).join("");
  });
}

/** Returns a word of a right-to-left script as {@link drawnText} should find it. */
export function rightToLeft(word: string): string {
  return [...word].reverse().join("");
}
