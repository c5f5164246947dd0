import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { createPrng } from "../../../src/lib/prng.ts";
import { until, untilSucceeds } from "../../support/harness/polling.ts";
import { Cluster, type Member } from "../cluster/harness/index.ts";
import { useChromium } from "./chromium.ts";

const EVENTS = 5_000;
const DROPS = 20;
const KEYS_PER_REVISION = 25;
const LIMIT_MS = 60_000;

/** Forwards connections to a member, and cuts the first `DROPS` event streams after a random number of bytes. */
class DroppingProxy {
  drops = 0;
  readonly #server: Server;

  constructor(port: number) {
    const prng = createPrng(Number(process.env["METASTORE_SEED"] ?? 1));
    this.#server = createServer((browser) => {
      const member = connect(port, "127.0.0.1");
      let bytesLeft = Number.POSITIVE_INFINITY;
      browser.on("data", (chunk) => {
        if (chunk.includes("GET /v1/watch/") && this.drops < DROPS) bytesLeft = 1_000 + prng.below(30_000);
        member.write(chunk);
      });
      member.on("data", (chunk) => {
        // A shorter reconnection delay of the same length keeps the test fast and the chunk sizes valid.
        const text = chunk.toString("latin1").replace("retry: 1000", "retry: 0050");
        browser.write(text.slice(0, bytesLeft), "latin1");
        bytesLeft -= text.length;
        if (bytesLeft > 0) return;
        this.drops++;
        member.destroy();
      });
      browser.on("error", () => {}).on("close", () => member.destroy());
      member.on("error", () => {}).on("close", () => browser.end());
    });
  }

  async listen(): Promise<string> {
    await once(this.#server.listen(0, "127.0.0.1").unref(), "listening");
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  close(): void {
    this.#server.close();
  }
}

describe("An EventSource in Chromium", function () {
  this.timeout(4 * LIMIT_MS);
  const browser = useChromium();
  let folder: string | undefined;
  let cluster: Cluster | undefined;
  before(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-event-source-"));
    cluster = await Cluster.start({ kind: "metastore", size: 3, folder, isProxied: false });
  });
  after(async () => {
    await cluster?.close();
    if (folder !== undefined) rmSync(folder, { recursive: true });
  });

  /** Opens a page whose only script records the events of a plain EventSource. */
  async function watch(origin: string, target: string): Promise<Page> {
    const page = await browser.open(`${origin}/version`);
    await page.evaluate(`
      window.keys = [];
      window.others = [];
      window.source = new EventSource("/v1/watch/${target}");
      source.addEventListener("put", (event) => keys.push(JSON.parse(event.data).key));
      for (const name of ["ready", "compacted"]) source.addEventListener(name, () => others.push(name));`);
    return page;
  }
  const untilPage = (page: Page, condition: string) =>
    until(() => page.evaluate<boolean>(condition), condition, LIMIT_MS);

  it("receives each of 5,000 events exactly once and in order, across 20 dropped connections, a leader change and a restart of its member", async () => {
    const leader = await cluster!.waitForLeader();
    const [member, writer] = cluster!.members.filter((each) => each !== leader) as [Member, Member];
    const keys = Array.from({ length: EVENTS }, (_, at) => `key/${String(at).padStart(4, "0")}`);
    let written = 0;
    const writeUpTo = async (count: number): Promise<void> => {
      for (; written < count; written += KEYS_PER_REVISION) {
        const batch = keys.slice(written, written + KEYS_PER_REVISION);
        await untilSucceeds(() => createKeys(writer, batch), LIMIT_MS);
      }
    };
    const proxy = new DroppingProxy(member.process.clientPort);
    try {
      // The first 500 keys arrive as initial values, so some drops fall among those.
      await writeUpTo(500);
      const page = await watch(await proxy.listen(), "key/?prefix&initial");
      await untilPage(page, "keys.length > 0");
      await writeUpTo(2_000);
      await leader.kill();
      await writeUpTo(3_500);
      leader.spawn();
      await leader.ready();
      await untilPage(page, "keys.length >= 3500");
      assert.equal((await member.stop()).exitCode, 0);
      await writeUpTo(4_500);
      member.spawn();
      await writeUpTo(EVENTS);
      await untilPage(page, `keys.includes("${keys.at(-1)}")`);
      assert.deepEqual(await page.evaluate("keys"), keys);
      assert.equal(proxy.drops, DROPS);
    } finally {
      proxy.close();
    }
  });

  it("receives one compacted event and then stops reconnecting, if its revision has been compacted", async () => {
    const member = await cluster!.waitForLeader();
    await createKeys(member, ["first"]);
    await createKeys(member, ["second"]);
    await post(member, "compaction", { revision: 3 });
    const page = await watch(`http://${member.endpoint}`, "?prefix&revision=1");
    await untilPage(page, "source.readyState === EventSource.CLOSED");
    assert.deepEqual(await page.evaluate("[keys, others]"), [[], ["compacted"]]);
  });
});

/** Writes `keys` in one revision unless they exist, so that a retry cannot write them twice. */
function createKeys(member: Member, keys: readonly string[]): Promise<void> {
  return post(member, "txn", {
    compare: [{ key: btoa(keys[0] ?? ""), target: "CREATE", create_revision: 0 }],
    success: keys.map((key) => ({ request_put: { key: btoa(key) } })),
  });
}

async function post(member: Member, method: string, request: object): Promise<void> {
  const options = { method: "POST", body: JSON.stringify(request), signal: AbortSignal.timeout(2_000) };
  const response = await fetch(`http://${member.endpoint}/v3/kv/${method}`, options);
  assert.ok(response.ok, await response.text());
}
