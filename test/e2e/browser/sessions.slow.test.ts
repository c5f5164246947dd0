/** Tests the console's sign-in, and undos during which the leader, the token or the user's roles change. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { MetaStoreClient } from "../../../src/index.ts";
import type { TestCluster } from "../../../src/testing/index.ts";
import { certificate, createCa } from "../../unit/tls/tls-fixture.ts";
import { prefix, startCluster } from "./built-package.ts";
import { useChromium } from "./chromium.ts";
import { ConsoleUser, putNumbered } from "./console-user.ts";

describe("A session in the web console", function () {
  this.timeout(120_000);
  const chromium = useChromium();
  let cluster: TestCluster;
  let root: MetaStoreClient;
  let user: ConsoleUser;
  afterEach(() => cluster.close());

  /** Adds root and carol, who may change the keys under `shop/`, and overwrites 300 of those keys by mistake. */
  async function prepare(client: MetaStoreClient): Promise<void> {
    const { auth } = client;
    for (const name of ["root", "carol"]) {
      await auth.roleAdd(name);
      await auth.userAdd(name, "secret");
      await auth.userGrantRole(name, name);
    }
    await auth.roleGrantPermission("carol", "readWrite", prefix("shop/"));
    await putNumbered(client, "shop/", 300, "good", "setup");
    await putNumbered(client, "shop/", 300, "bad", "mistake");
    await auth.enable();
  }
  async function start(members = 1, flags = {}): Promise<void> {
    cluster = await startCluster({ members, flags: { "bcrypt-cost": 4, ...flags } });
    await prepare(cluster.connect());
    root = cluster.connect({ user: { name: "root", password: "secret" } });
  }
  async function open(endpoint = cluster.endpoints[0], width = 1366): Promise<void> {
    const viewport = { width, height: 657 };
    user = new ConsoleUser(await chromium.open(`http://${endpoint}/ui/changes`, { viewport }));
  }
  async function openPlan(endpoint?: string, width?: number): Promise<void> {
    await open(endpoint, width);
    await user.signIn("carol");
    await user.openPlan("mistake");
  }
  async function keysNotRestored(): Promise<string[]> {
    const { kvs } = await root.kv.range(prefix("shop/"));
    return kvs.filter(({ value }) => String(value) !== "good").map(({ key }) => String(key));
  }
  /** Signs in again, and finishes an undo that has written 128 keys and leaves out shop/003. */
  async function assertContinues(): Promise<void> {
    await user.signIn("carol");
    await user.page.getByRole("button", { name: "Continue…" }).click();
    await user.dialog.getByRole("switch").check();
    assert.equal(await user.dialog.getByLabel("Note").inputValue(), "OPS-1");
    await user.choose("Overwrite 171 keys");
    await user.sees("Restored the earlier state of 171 keys.");
    assert.deepEqual(await keysNotRestored(), ["shop/003"]);
  }
  async function confirmWithChoices(): Promise<void> {
    await user.dialog.getByLabel("Include shop/003").uncheck();
    await user.dialog.getByLabel("Note").fill("OPS-1");
    await user.choose("Overwrite 299 keys");
  }

  it("finishes an undo, and writes each key once, if the leader crashes during it", async () => {
    await start(3);
    const leader = await cluster.leader();
    await openPlan(cluster.endpoints[cluster.members.findIndex((member) => member !== leader)]);
    await user.onWrite(2, (route) => leader.kill().then(() => route.continue()));
    await user.choose("Overwrite 300 keys");
    await user.dialog.getByText("Result of the undo").waitFor({ timeout: 60_000 });
    await user.sees("Undone. Restored the earlier state of 300 keys.");
    const { kvs } = await root.kv.range(prefix("shop/"));
    assert.deepEqual(new Set(kvs.map(({ value, version }) => `${value} ${version}`)), new Set(["good 3"]));
  });

  it("continues an undo with the same keys and note after the token has expired during it", async () => {
    await start(1, { "auth-token-ttl": 1 });
    await open();
    // Until the second transaction, each request carries the password, so that only that one depends on the token's age.
    const headers = { authorization: `Basic ${btoa("carol:secret")}` };
    await user.page.route(/\/v1\/(?!auth\/token)/, (route) => {
      const sent = route.request().headers();
      return route.continue({ headers: sent.authorization ? { ...sent, ...headers } : sent });
    });
    await user.signIn("carol");
    await user.openPlan("mistake");
    await user.onWrite(2, async (route) => {
      const authorization = route.request().headers().authorization!;
      const me = () => fetch(`http://${cluster.endpoints[0]}/v1/auth/me`, { headers: { authorization } });
      // Each use renews the token, so the pause between two tries exceeds its time to live.
      while ((await me()).status !== 401) await user.page.waitForTimeout(2_500);
      await route.continue();
    });
    await confirmWithChoices();
    await user.page.getByText("Your session has expired.").waitFor();
    await assertContinues();
  });

  for (const width of [1366, 390]) {
    it(`asks before a sign-out stops an undo, which the user can then continue, at ${width} px`, async () => {
      await start();
      await openPlan(undefined, width);
      const { promise: isReleased, resolve: release } = Promise.withResolvers<void>();
      const { promise: isApplied, resolve: setApplied } = Promise.withResolvers<void>();
      await user.onWrite(1, async (route) => {
        const response = await route.fetch();
        setApplied();
        await isReleased.then(() => route.fulfill({ response }));
      });
      await confirmWithChoices();
      await isApplied;
      await user.choose("Continue in the background");
      const signOut = user.page.getByRole("button", { name: "Sign out" });
      await signOut.click();
      await user.sees("An undo is still writing.");
      await user.assertDialogFits();
      await user.choose("Cancel");
      await signOut.click();
      await user.choose("Stop and sign out");
      release();
      await assertContinues();
    });
  }

  it("reports an undo as rejected, and not as unknown, if the user has just lost the permission", async () => {
    await start();
    await openPlan();
    await user.onWrite(1, async (route) => {
      await root.auth.roleGrantPermission("carol", "read", prefix("shop/"));
      await route.continue();
    });
    await user.choose("Overwrite 300 keys");
    await user.sees("Permission denied.");
    assert.match(await user.dialog.innerText(), /Not undone.*Not written yet: 300 keys/s);
  });

  it("does not tell a user who may only read to leave keys out", async () => {
    await start();
    await root.auth.roleGrantPermission("carol", "read", prefix("shop/"));
    await openPlan();
    const notice = await user.dialog.getByRole("alert").innerText();
    assert.match(notice, /^Your roles do not allow you to change any of these keys\./);
    assert.doesNotMatch(notice, /leave/i);
    await user.assertDialogFits();
  });

  it("removes the advice about the quorum from the sign-in form once the cluster has recovered", async () => {
    await start(3);
    await open();
    await user.page.getByLabel("User name").waitFor();
    for (const member of cluster.members.slice(1)) await member.kill();
    await user.signIn("carol");
    const advice = user.page.getByText("This member sees no quorum");
    await advice.waitFor();
    await cluster.members[1]!.restart();
    await cluster.leader();
    await advice.waitFor({ state: "detached" });
    assert.equal(await user.page.getByLabel("User name").inputValue(), "carol");
  });

  it("signs in with a client certificate, and undoes as its user", async () => {
    const ca = await createCa("CA");
    const [member, admin, carol] = await Promise.all(
      ["member", "root", "carol"].map((name) => certificate(name, { issuer: ca })),
    );
    const folder = mkdtempSync(join(tmpdir(), "metastore-console-"));
    using _removal = { [Symbol.dispose]: () => rmSync(folder, { recursive: true }) };
    const file = (name: string, pem: string): string => {
      writeFileSync(join(folder, name), pem);
      return join(folder, name);
    };
    cluster = await startCluster({
      members: 1,
      flags: {
        "cert-file": file("member.pem", member!.cert),
        "key-file": file("member.key", member!.key),
        "trusted-ca-file": file("ca.pem", ca.cert),
        "client-cert-auth": true,
        "gateway-cert-auth": true,
        "bcrypt-cost": 4,
      },
    });
    root = cluster.connect({ tls: { ca: ca.cert, cert: admin!.cert, key: admin!.key } });
    await prepare(root);
    const origin = `https://${cluster.endpoints[0]!.replace("https://", "")}`;
    const page = await chromium.open(`${origin}/ui/changes`, {
      ignoreHTTPSErrors: true,
      clientCertificates: [{ origin, cert: Buffer.from(carol!.cert), key: Buffer.from(carol!.key) }],
    });
    user = new ConsoleUser(page);
    await page.getByTitle("Signed in as carol").waitFor();
    assert.equal(await page.getByRole("button", { name: "Sign out" }).count(), 0);
    await user.openPlan("mistake");
    await user.choose("Overwrite 300 keys", "Close");
    await page
      .getByRole("article")
      .filter({ hasText: /by (certificate )?carol/ })
      .waitFor();
    assert.deepEqual(await keysNotRestored(), []);
  });
});
