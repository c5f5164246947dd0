/** The steps of a user in the console's dialogs, for the tests of those dialogs and of interrupted undos. */

import assert from "node:assert/strict";
import type { Locator, Page, Route } from "playwright-core";
import type { MetaStoreClient } from "../../../src/index.ts";
import { op } from "./built-package.ts";
import { assertAccessibleInBothThemes } from "./chromium.ts";

type Handler = (route: Route) => Promise<unknown>;

export class ConsoleUser {
  readonly page: Page;
  readonly dialog: Locator;

  constructor(page: Page) {
    this.page = page;
    this.dialog = page.getByRole("dialog");
  }

  /** Returns a button of the open dialog. */
  button(name: string): Locator {
    return this.dialog.getByRole("button", { name, exact: true });
  }

  /** Clicks buttons of the open dialog, one after the other. */
  async choose(...names: string[]): Promise<void> {
    for (const name of names) await this.button(name).click();
  }

  /** Waits for a text in the open dialog. */
  sees(text: string | RegExp): Promise<void> {
    return this.dialog.getByText(text).first().waitFor();
  }

  async signIn(name: string, password = "secret"): Promise<void> {
    await this.page.getByLabel("User name").fill(name);
    await this.page.getByLabel("Password").fill(password);
    await this.page.keyboard.press("Enter");
  }

  /** Opens the plan for the entry of the list that contains a text, and switches edit mode on. */
  async openPlan(text: string): Promise<void> {
    const entry = this.page.getByRole("article").filter({ hasText: text });
    await entry.getByRole("button", { name: "Undo…" }).click();
    await this.dialog.getByRole("switch").check();
  }

  /** Intercepts one of the next transactions that write. The first has the position 1. */
  onWrite(position: number, handle: Handler): Promise<void> {
    return this.#onTransaction(true, position, handle);
  }

  /** Intercepts one of the next transactions that only read. */
  onRead(position: number, handle: Handler): Promise<void> {
    return this.#onTransaction(false, position, handle);
  }

  async #onTransaction(isWrite: boolean, position: number, handle: Handler): Promise<void> {
    let count = 0;
    await this.page.route(/\/v1\/txn/, (route) => {
      const hasConditions = route.request().postDataJSON().if !== undefined;
      return hasConditions === isWrite && ++count === position ? handle(route) : route.fallback();
    });
  }

  /** Returns whether the browser would ask before it reloads or closes the page. */
  isAskedBeforeLeaving(): Promise<boolean> {
    return this.page.evaluate('!dispatchEvent(new Event("beforeunload", { cancelable: true }))');
  }

  /** Fails unless the dialog is accessible, its buttons are on the screen, and it does not scroll sideways. */
  async assertDialogFits(): Promise<void> {
    const { width, height } = this.page.viewportSize()!;
    for (const button of await this.dialog.locator(".dialog-actions button").all()) {
      const box = (await button.boundingBox())!;
      const isInView = box.x >= 0 && box.x + box.width <= width && box.y + box.height <= height;
      assert.ok(isInView, `"${await button.innerText()}" is outside the screen`);
    }
    assert.ok(await this.dialog.evaluate((dialog) => dialog.scrollWidth <= dialog.clientWidth));
    await assertAccessibleInBothThemes(this.page);
  }
}

/** Writes the keys `PREFIX000`, `PREFIX001` and so on, in transactions of 100. */
export async function putNumbered(
  client: MetaStoreClient,
  under: string,
  count: number,
  value: string,
  note: string,
): Promise<void> {
  const puts = Array.from({ length: count }, (_, at) => op.put(under + String(at).padStart(3, "0"), value));
  for (let at = 0; at < count; at += 100) await client.txn({ then: puts.slice(at, at + 100) }, { note });
}
