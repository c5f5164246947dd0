/** Tests the web console's frame, sign-in, cluster view and lease view in Chromium, against real members. */

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import type { MetaStoreClient } from "../../../src/index.ts";
import type { TestCluster } from "../../../src/testing/index.ts";
import { until } from "../../support/harness/polling.ts";
import { prefix, startCluster } from "./built-package.ts";
import { assertAccessible, assertAccessibleInBothThemes, useChromium } from "./chromium.ts";

const hostileName = "<img src=x onerror=alert(1)>";

describe("The web console", function () {
  this.timeout(60_000);
  const chromium = useChromium();
  let cluster: TestCluster;
  let client: MetaStoreClient;
  afterEach(() => cluster.close());

  async function start(members = 1): Promise<void> {
    cluster = await startCluster({ members });
    client = cluster.connect();
  }
  async function enableAuthentication(): Promise<void> {
    await client.auth.userAdd("root", "root-secret");
    await client.auth.userGrantRole("root", "root");
    await client.auth.enable();
  }
  async function signInAsRoot(page: Page): Promise<void> {
    await page.getByLabel("User name").fill("root");
    await page.getByLabel("Password").fill("root-secret");
    await page.keyboard.press("Enter");
  }
  const urlOf = (path: string) => `http://${cluster.endpoints[0]}${path}`;

  it("shows the members, the leader and the throughput, and keeps reporting after the quorum is lost", async () => {
    await start(3);
    const page = await chromium.open(urlOf("/ui"));
    const row = (name: string) => page.getByRole("row", { name: new RegExp(`^${name} `) });
    await page.getByText("3 of 3").waitFor();
    await page
      .locator(".facts")
      .getByText(/Undo reaches back.+Change log0 B/)
      .waitFor();
    assert.equal(page.url(), urlOf("/ui/cluster"));
    assert.match(await row("m1").innerText(), /this member/);
    await page.getByRole("row", { name: / leader /i }).waitFor();

    const putRate = page.locator(".legend div", { hasText: "Put" }).locator("dd");
    while (!/[1-9]/.test(await putRate.innerText())) await client.put("load", "x");
    await page.locator(".plot canvas").nth(1).waitFor();
    assert.equal(await page.locator(".plot canvas").count(), 2);

    await cluster.members[2]!.kill();
    await row("m3").getByText("Unreachable").waitFor();
    await page.getByRole("listitem").filter({ hasText: "m3 is unreachable" }).first().waitFor();
    await page.getByText("Degraded").waitFor();
    await assertAccessibleInBothThemes(page);

    await cluster.members[1]!.kill();
    await page.reload();
    await page.getByText("0 of 3").waitFor();
    await row("m1").getByText("No leader").waitFor();
    const advice = page.getByRole("alert").filter({ hasText: "This member sees no quorum" });
    assert.match(await advice.innerText(), /needs 2 of its 3 voters/);
    assert.match(await advice.getByRole("listitem").first().innerText(), /^Run metastore doctor/);
    assert.doesNotMatch(await advice.innerText(), /force-new-cluster/);
    await assertAccessibleInBothThemes(page);

    await cluster.members[1]!.restart();
    await advice.waitFor({ state: "detached" });
  });

  it("shows an alarm and the member that raised it", async () => {
    // The store stays empty, so the member would otherwise clear the alarm after five seconds.
    cluster = await startCluster({ flags: { "quota-backend-bytes": 1_000_000, "quota-auto-clear": false } });
    await assert.rejects(cluster.connect().kv.put("large", "x".repeat(1_200_000)), /space exceeded/);
    const page = await chromium.open(urlOf("/ui/cluster"));
    await page.getByRole("alert").getByText("Alarm: NOSPACE on member m1.").waitFor();
  });

  it("marks its data as out of date while the member is down, and recovers without a reload", async () => {
    await start();
    const page = await chromium.open(urlOf("/ui/cluster"), { viewport: { width: 390, height: 844 } });
    const health = page.locator(".page-header").getByRole("status");
    await health.getByText(/Healthy|Degraded/).waitFor();
    assert.equal(await page.evaluate("document.documentElement.scrollWidth"), 390);

    await cluster.members[0].kill();
    await page.getByRole("alert").getByText("Disconnected.").waitFor();
    await health.getByText("Last updated at").waitFor();
    await page.getByRole("link", { name: "Leases" }).click();
    await page.getByText("Cannot reach the member").waitFor();
    await assertAccessible(page);

    await cluster.members[0].restart();
    await page.getByText("No leases").waitFor();
    await page.getByText("Disconnected.").waitFor({ state: "detached" });
  });

  it("lists leases in pages, shows the keys of a lease as text, and reports its expiry", async () => {
    await start();
    const grants = await Promise.all(Array.from({ length: 51 }, () => client.leases.grant(7_200)));
    // biome-ignore lint/complexity/useMathMinMax: Math.max does not compare bigints.
    const id = grants.map((grant) => grant.id).reduce((last, each) => (each > last ? each : last));
    await client.kv.put(hostileName, "v", { lease: id });
    await client.kv.put(Buffer.from([0x61, 0xff]), "v", { lease: id });
    const page = await chromium.open(urlOf("/ui/leases"));
    await page.getByRole("timer").first().waitFor();
    assert.equal(await page.getByRole("timer").count(), 50);

    await page.getByRole("link", { name: "Next page" }).click();
    await page.getByRole("cell", { name: `${hostileName} and 1 more` }).waitFor();
    await page.getByRole("link", { name: id.toString(16) }).press("Enter");
    await page.reload();
    const detail = page.locator(".lease-detail");
    await detail.getByRole("link", { name: hostileName }).waitFor();
    await detail.getByRole("link", { name: "a\\xff" }).waitFor();
    await cluster.advanceLeaseTime(3_600_000);
    await detail
      .getByRole("timer")
      .filter({ hasText: /^59 min \d+ s$/ })
      .waitFor();
    await assertAccessibleInBothThemes(page);

    await cluster.expireLease(id);
    await detail.getByText("Lease not found").waitFor();
    await page.getByText("No more leases").waitFor();
  });

  it("signs a restricted user in and out, hides what the roles forbid, and detects an invalid token", async () => {
    await start();
    const [own, other] = [await client.leases.grant(600), await client.leases.grant(600)];
    await client.kv.put("shop/session", "v", { lease: own.id });
    await client.kv.put("secret/session", "v", { lease: other.id });
    for (const name of ["root", "shop"]) {
      await client.auth.userAdd(name, `${name}-secret`);
      await client.auth.roleAdd(name);
      await client.auth.userGrantRole(name, name);
    }
    await client.auth.roleGrantPermission("shop", "read", prefix("shop/"));
    await client.auth.enable();

    const url = urlOf(`/ui/leases?id=${own.id.toString(16)}`);
    const page = await chromium.open(url);
    const requested: string[] = [];
    page.on("request", (request) => requested.push(request.url()));
    const signIn = async (password: string) => {
      await page.getByLabel("User name").fill("shop");
      await page.getByLabel("Password").fill(password);
      await page.keyboard.press("Enter");
    };
    const storedTokens = () => page.evaluate<string[]>("Object.values(sessionStorage)");
    await signIn("wrong");
    await page.getByText("The user name or password is incorrect.").waitFor();
    await assertAccessibleInBothThemes(page);

    await signIn("shop-secret");
    await page.getByRole("link", { name: "shop/session" }).waitFor();
    await page.locator(".lease-list").getByText("shop/session").last().waitFor();
    assert.deepEqual(await page.locator(".lease-list th a").allTextContents(), [own.id.toString(16)]);
    assert.equal(page.url(), url);
    await page.goto(urlOf(`/ui/leases?id=${other.id.toString(16)}`));
    await page.locator(".lease-detail").getByText("Permission denied").waitFor();
    assert.doesNotMatch(await page.content(), /secret/);
    const [token] = await storedTokens();
    assert.deepEqual(
      requested.filter((each) => each.includes("secret") || each.includes(token!)),
      [],
    );
    assert.deepEqual(await page.context().cookies(), []);

    const root = cluster.connect({ user: { name: "root", password: "root-secret" } });
    await root.auth.userChangePassword("shop", "new-secret");
    await page.getByText("Your session has expired.").waitFor();
    await signIn("new-secret");
    await page.getByRole("button", { name: "Sign out" }).waitFor();
    // Playwright disables the back/forward cache. This imitates the Back button after a sign-out on a later page.
    await page.evaluate(
      'sessionStorage.clear(); dispatchEvent(new PageTransitionEvent("pageshow", { persisted: true }))',
    );
    await signIn("new-secret");
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByRole("heading", { name: "Sign in" }).waitFor();
    assert.deepEqual(await storedTokens(), []);
  });

  it("revokes the token on every member at sign-out, and says so if it cannot", async () => {
    await start(3);
    await enableAuthentication();
    const page = await chromium.open(urlOf("/ui/leases"));
    const other = await chromium.open(urlOf("/ui/leases"));
    const tokenOf = async (tab: Page) => {
      await signInAsRoot(tab);
      await tab.getByText("No leases").waitFor();
      return (await tab.evaluate<string[]>("Object.values(sessionStorage)"))[0]!;
    };
    const statusesOf = (token: string) =>
      Promise.all(
        cluster.endpoints.map(async (endpoint) => {
          const headers = { Authorization: `Bearer ${token}` };
          return (await fetch(`http://${endpoint}/v1/keys/?prefix`, { headers })).status;
        }),
      );
    const [token, otherToken] = [await tokenOf(page), await tokenOf(other)];
    assert.deepEqual(await statusesOf(token), [200, 200, 200]);

    await page.route("**/v1/auth/token", (route) => route.abort(), { times: 1 });
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByText("its token is not revoked").waitFor();
    await assertAccessibleInBothThemes(page);
    const revoked = page.waitForResponse((response) => response.status() === 204);
    await page.getByRole("button", { name: "Retry" }).click();
    await revoked;
    assert.deepEqual(await statusesOf(token), [401, 401, 401]);
    await page.locator(".sign-in .notice").waitFor({ state: "detached" });

    await cluster.members[1]!.kill();
    await cluster.members[1]!.restart();
    await until(async () => (await statusesOf(otherToken)).every((status) => status === 200));
    assert.deepEqual(await statusesOf(token), [401, 401, 401]);
    await other.getByRole("button", { name: "Sign out" }).click();
    await until(async () => (await statusesOf(otherToken)).every((status) => status === 401));
  });

  it("says in the sign-in form that there is no quorum, and what to do", async () => {
    await start(3);
    await enableAuthentication();
    const page = await chromium.open(urlOf("/ui"));
    await page.getByLabel("User name").waitFor();
    for (const member of cluster.members.slice(1)) await member.kill();
    await signInAsRoot(page);
    const advice = page.getByRole("alert").filter({ hasText: "This member sees no quorum" });
    assert.match(await advice.innerText(), /metastore doctor.*Start the stopped members/s);
    assert.doesNotMatch(await page.innerText("main"), /cluster view/i);
    await assertAccessibleInBothThemes(page);

    await cluster.members[1]!.restart();
    await signInAsRoot(page);
    await page.getByRole("button", { name: "Sign out" }).waitFor();
  });

  for (const [outage, stopped] of [
    ["the member", [0]],
    ["the quorum", [1, 2]],
  ] as const) {
    it(`lists the changes without a click once ${outage} is back`, async () => {
      await start(3);
      await client.put("greeting", "hello");
      const page = await chromium.open(urlOf("/ui/cluster"));
      await page.getByText("3 of 3").waitFor();
      for (const index of stopped) await cluster.members[index]!.kill();
      await page.getByRole("link", { name: "Changes" }).click();
      await page.getByRole("button", { name: "Retry" }).waitFor();
      for (const index of stopped) await cluster.members[index]!.restart();
      await page.getByRole("article").getByText("Created 1 key").waitFor();
      assert.equal(await page.getByRole("button", { name: "Retry" }).count(), 0);
    });
  }

  it("finds an author by the words with which the list shows that author", async () => {
    await start();
    await client.put("anonymous", "v");
    await fetch(urlOf("/v1/keys/named"), { method: "PUT", headers: { "Metastore-Author": "ann" } });
    const page = await chromium.open(urlOf("/ui/changes"));
    const authors = page.locator("article .author");
    await authors.nth(1).waitFor();
    const shown = await authors.allInnerTexts();
    assert.deepEqual(shown, ["by ann (unverified, 127.0.0.1)", "by address 127.0.0.1"]);
    for (const author of shown) {
      await page.getByLabel("Author").fill("nobody");
      await page.getByText("No matching changes").waitFor();
      await page.getByLabel("Author").fill(author.replace("by ", ""));
      await authors.filter({ hasText: author }).waitFor();
    }
  });

  it("remembers the theme but not edit mode, and can be operated with the keyboard", async () => {
    await start();
    const page = await chromium.open(urlOf("/ui/none"), { colorScheme: "dark" });
    await page.getByText("Page not found").waitFor();
    await page.locator("html[data-theme=dark]").waitFor();
    const press = async (...keys: string[]) => {
      for (const key of keys) await page.keyboard.press(key);
    };
    // The order is: skip link, logo, Cluster, Keys, Changes, Leases, edit mode, theme.
    await press("Tab", "Tab", "Tab", "Tab", "Tab", "Tab", "Enter", "Tab", "Space", "Tab", "Enter");
    await page.getByRole("heading", { name: "Leases" }).waitFor();
    await page.getByRole("switch", { name: "Edit mode", checked: true }).waitFor();
    await page.locator("html[data-theme=light]").waitFor();
    await page.goBack();
    await page.getByText("Page not found").waitFor();

    await page.reload();
    await page.getByRole("switch", { name: "Edit mode", checked: false }).waitFor();
    await page.locator("html[data-theme=light]").waitFor();
  });

  it("cannot turn a string into markup, because the browser enforces Trusted Types", async () => {
    await start();
    // `chromium.open` would report the violation, so this page gets a profile of its own.
    const browser = (await chromium.open(urlOf("/ui"))).context().browser()!;
    const page = await browser.newPage();
    await page.goto(urlOf("/ui"));
    await assert.rejects(page.evaluate("document.body.innerHTML = '<b>x</b>'"), /TrustedHTML/);
  });
});
