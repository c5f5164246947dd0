/** The two commands that run beside the cluster for a whole run: `archive run` and `mirror`. */

import assert from "node:assert/strict";
import { mkdirSync, renameSync, symlinkSync } from "node:fs";
import type { MetaStoreClient } from "../../../src/client/index.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { freePort, freePorts } from "../../support/harness/ports.ts";
import type { Program } from "../../support/harness/program.ts";
import { assertMatches, fixed, type Keys, type Model, type Point, WRITTEN } from "./model.ts";
import { copyDirectory, NAMESPACE, rootUser, type Site } from "./site.ts";

/** `archive restore --at` may omit the writes of this period before its time. */
const AT_MARGIN_MS = 1_100;

export async function readKeys(site: Site, client: MetaStoreClient): Promise<Keys> {
  const range = () => client.namespace(NAMESPACE).kv.range(site.options.library.prefix("data/"));
  const { kvs } = await site.eventually("the keys can be read", range);
  return new Map(kvs.map((kv) => [kv.keyString(), kv.string()]));
}

/** The archiver, which writes to one directory through all recoveries. */
export class Archive {
  /** The points that the archiver has reported as stored. */
  readonly marks: {
    readonly time: string;
    readonly revision: number;
    readonly timeline: number;
    readonly point: Point;
  }[] = [];
  /** Bounds on the latest point. */
  latest!: Point;
  readonly #site: Site;
  readonly #spools: string[] = [];
  #args: string[] = [];
  #metricsAddress = "";
  #program: Program | undefined;
  #checksToSkip = 0;

  constructor(site: Site) {
    this.#site = site;
  }

  async prepare(): Promise<void> {
    const site = this.#site;
    const keygen = site.spawn(["archive", "keygen", "key.txt"]);
    await keygen.succeed();
    mkdirSync(site.path("bucket"));
    this.setReachable(true);
    this.#metricsAddress = `127.0.0.1:${await freePort()}`;
    this.#args = ["--encrypt-to", keygen.stdout.trim(), "--interval=300ms", "--spool=spool"];
    this.#args.push(`--metrics-addr=${this.#metricsAddress}`, ...site.connection(site.hosts));
  }

  /** Points the archive's path to its directory, or to a file, in which every operation fails. */
  setReachable(isReachable: boolean): void {
    symlinkSync(isReachable ? "bucket" : "ca.pem", this.#site.path("link"));
    renameSync(this.#site.path("link"), this.#site.path("archive"));
  }

  /** Kills the archiver for up to three steps. It returns with its own spool, with an earlier one, or without one. */
  async interrupt(prng: Prng): Promise<void> {
    const program = this.#program;
    if (program === undefined) return;
    this.#program = undefined;
    await program.kill();
    this.#checksToSkip = prng.below(3);
    const spool = this.#site.path("spool");
    this.#spools.push(this.#site.path(`kept/spool-${this.#spools.length}`));
    renameSync(spool, this.#spools.at(-1)!);
    const next = [this.#spools.at(-1), this.#spools[prng.below(this.#spools.length)], undefined][
      prng.below(3)
    ];
    if (next !== undefined) copyDirectory(next, spool);
  }

  /** Waits until the archive has the current state, and records that point. The writer is stopped. */
  async check(model: Model): Promise<void> {
    const site = this.#site;
    this.setReachable(true);
    if (this.#checksToSkip-- > 0) return;
    if (this.#program === undefined) {
      const program = site.spawn(["archive", "run", "archive", ...this.#args], "archiver");
      this.#program = program;
      void program.exited.then(
        (status) => this.#program === program && site.fail(`the archiver exited with ${status}`),
      );
    }
    const writtenMs = Date.now();
    await this.#reaches(writtenMs);
    // The time must also lie after the start of the chain.
    const timeMs = Math.max(Date.now(), writtenMs + AT_MARGIN_MS);
    const revision = await this.#reaches(timeMs);
    this.latest = model.point();
    this.marks.push({
      time: new Date(timeMs).toISOString(),
      revision,
      timeline: model.timeline,
      point: fixed(this.latest),
    });
  }

  /** Waits until the archiver has stored a point from `timeMs` or later, and returns its revision. */
  #reaches(timeMs: number): Promise<number> {
    return this.#site.eventually("the archive has the latest write", async () => {
      const askedMs = Date.now();
      const response = await fetch(`http://${this.#metricsAddress}/metrics`, {
        signal: AbortSignal.timeout(10_000),
      });
      const text = await response.text();
      const metric = (name: string) =>
        Number(new RegExp(`^metastore_archive_${name} (.+)$`, "m").exec(text)![1]);
      const [revision, ageMs] = [metric("revision"), metric("age_seconds") * 1_000];
      assert.ok(
        revision > 0 && askedMs - ageMs >= timeMs,
        `it ends at revision ${revision}, ${ageMs} ms ago`,
      );
      return revision;
    });
  }
}

/** `metastore mirror`, and its destination. After a recovery, the destination may have the only copy of the lost writes. */
export class Copy {
  readonly #site: Site;
  #destination: MetaStoreClient | undefined;
  #program: Program | undefined;
  #copied: Keys = new Map();

  constructor(site: Site) {
    this.#site = site;
  }

  /** Starts the destination, and writes the contexts "app" and "copy". */
  async prepare(): Promise<void> {
    const site = this.#site;
    const [url, peerUrl] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`) as [string, string];
    site.spawn(
      ["serve", "--data-dir=copy", `--listen-client-urls=${url}`, `--listen-peer-urls=${peerUrl}`],
      "copy",
    );
    this.#destination = site.options.library.connect({ endpoints: url });
    const common = { namespace: NAMESPACE, timeout: "30s" };
    const app = {
      ...common,
      endpoints: site.hosts.map(({ endpoint }) => endpoint),
      tls: { ca: "ca.pem", cert: "client.pem", key: "client.key" },
      user: rootUser.name,
      passwordCommand: `echo ${rootUser.password}`,
    };
    site.write("contexts.yaml", JSON.stringify({ contexts: { app, copy: { ...common, endpoints: [url] } } }));
  }

  /** Checks that the mirror is current or has stopped, and that it has not deleted lost writes. Restarts it if it has stopped. */
  async check(model: Model, hasTimelines: boolean): Promise<void> {
    const site = this.#site;
    const read = () => readKeys(site, this.#destination!);
    const settle = () =>
      site.eventually("the mirror command is current or exits", async () => {
        if (this.#program?.isRunning) assertMatches("its destination", model, await read());
      });
    const mirror = ["mirror", "--from=app", "--to=copy", "--prefix=data/", "--yes"];
    await settle();
    // A service manager would start it again with the same flags.
    if (hasTimelines && this.#program?.isRunning === false) await site.run(...mirror, "--once");
    const found = await read();
    const deleted = [...this.#copied.keys()].filter((key) => key.startsWith(WRITTEN) && !found.has(key));
    assert.ok(
      deleted.length === 0,
      `the mirror command deleted the only copy of ${deleted.length} lost writes`,
    );
    if (!this.#program?.isRunning) {
      const status = this.#program?.status ?? 6;
      assert.ok(status === 6, `the mirror command exited with ${status}, not with 6`);
      // The deletion of this key shows that the mirror has started, even if nothing else differs.
      await site.eventually("the copy is marked", () => this.#destination!.put(`${NAMESPACE}data/mark`, ""));
      this.#program = site.spawn([...mirror, "--force"], "mirror");
      await settle();
      assert.ok(
        this.#program.isRunning,
        `the mirror command exited at its start, with ${this.#program.status}`,
      );
    }
    this.#copied = await read();
  }

  close(): void {
    this.#destination?.destroy();
  }
}
