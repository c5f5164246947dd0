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
/** The exit code of an archiver whose archive belongs to another cluster. */
export const ARCHIVE_IN_USE = 6;

export async function readKeys(site: Site, client: MetaStoreClient): Promise<Keys> {
  const range = () => client.namespace(NAMESPACE).kv.range(site.options.library.prefix("data/"));
  const { kvs } = await site.eventually("the keys can be read", range);
  return new Map(kvs.map((kv) => [kv.keyString(), kv.string()]));
}

/** The archiver, which writes to one directory through all recoveries. After a wipe, it gets an empty one. */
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
  /** The archiver's command, without its spool and its addresses. */
  command: readonly string[] = [];
  readonly #site: Site;
  readonly #spools: string[] = [];
  #metricsAddress = "";
  #program: Program | undefined;
  #checksToSkip = 0;
  /** The timeline of the wipe with which the directory began, or 0. */
  #firstTimeline = 0;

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
    this.command = ["archive", "run", "archive", "--encrypt-to", keygen.stdout.trim(), "--interval=300ms"];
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
    this.setReachable(true);
    if (this.#checksToSkip-- > 0) return;
    if (model.wipes.has(model.timeline) && this.#firstTimeline !== model.timeline)
      await this.#beginDirectory(model.timeline);
    this.#start();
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

  /** Ends an interruption early, and records a point. */
  resume(model: Model): Promise<void> {
    this.#checksToSkip = 0;
    return this.check(model);
  }

  /** Starts the archiver unless it has been started, and returns it. */
  #start(): Program {
    if (this.#program !== undefined) return this.#program;
    const site = this.#site;
    const own = ["--spool=spool", `--metrics-addr=${this.#metricsAddress}`, ...site.connection(site.hosts)];
    const program = site.spawn([...this.command, ...own], "archiver");
    this.#program = program;
    // A wipe causes that exit code. `#reaches` fails the run if anything else has.
    void program.exited.then(
      (status) =>
        this.#program === program &&
        status !== ARCHIVE_IN_USE &&
        site.fail(`the archiver exited with ${status}`),
    );
    return program;
  }

  /** Checks that the archiver rejects the empty cluster of a wipe, and then moves the old archive away. */
  async #beginDirectory(timeline: number): Promise<void> {
    const site = this.#site;
    const program = this.#start();
    await site.eventually("the archiver rejects an empty cluster", () =>
      assert.ok(program.status === ARCHIVE_IN_USE, "it has not"),
    );
    renameSync(site.path("bucket"), site.path(`kept/bucket-${timeline}`));
    mkdirSync(site.path("bucket"));
    this.#program = undefined;
    this.#firstTimeline = timeline;
    this.marks.length = 0;
  }

  /** Waits until the archiver has stored a point from `timeMs` or later, and returns its revision. */
  #reaches(timeMs: number): Promise<number> {
    return this.#site.eventually("the archive has the latest write", async () => {
      if (this.#program?.status === ARCHIVE_IN_USE)
        this.#site.fail("the archive has rejected its own cluster");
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
