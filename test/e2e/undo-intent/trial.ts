/** Runs one seed: the stories in a random order, during the pause of the slow ones. A failed story does not stop the others. */

import { setTimeout as sleep } from "node:timers/promises";
import { crc32 } from "../../../src/lib/hash/crc32.ts";
import { createPrng } from "../../../src/lib/prng.ts";
import { Actors } from "./actors.ts";
import { incidents, sharedDocument, slowIncidents } from "./incidents.ts";
import { Operator } from "./operator.ts";
import type { Site } from "./site.ts";
import {
  commonStories,
  metastoreStories,
  missingHistory,
  type Scene,
  slowStories,
  unwinding,
} from "./stories.ts";
import type { WebConsole } from "./web-console.ts";

/** Minimum pause in a slow story. The documentation says that more than ten seconds separate two pieces of work. */
const PAUSE_MS = 12_000;

interface TrialOptions {
  readonly site: Site;
  readonly webConsole: WebConsole | undefined;
  readonly seed: number;
  /** Selects the stories by their names. */
  readonly only: RegExp;
  count(what: string): void;
}

export class Trial {
  readonly #options: TrialOptions;
  #hasPassed = true;

  constructor(options: TrialOptions) {
    this.#options = options;
  }

  /** Returns whether the seed has passed. */
  async run(): Promise<boolean> {
    const { site, seed } = this.#options;
    const prng = createPrng(seed);
    const actors = new Actors(site, prng);
    await actors.warmUp();
    const endings = new Map<string, () => Promise<void>>();
    for (const [name, story] of Object.entries({ ...slowStories, ...slowIncidents }))
      await this.#begin(name, async (scene) => endings.set(name, await story(scene)));
    const pauseEndMs = performance.now() + PAUSE_MS;
    const stories = Object.entries({ ...commonStories, ...incidents, ...(!site.isEtcd && metastoreStories) });
    while (stories.length > 0) await this.#begin(...stories.splice(prng.below(stories.length), 1)[0]!);
    while (endings.size > 0 && performance.now() < pauseEndMs)
      await Promise.all([actors.beat(), sleep(1_000)]);
    // On a slow host, the stories can interrupt the routine writes for minutes.
    await actors.warmUp();
    for (const [name, ending] of endings) await this.#attempt(name, ending);
    await this.#begin("unwinding", unwinding);
    await this.#begin("shared document", sharedDocument);
    if (site.isEtcd) await this.#begin("missing history", missingHistory);
    return this.#hasPassed;
  }

  async #begin(name: string, story: (scene: Scene) => Promise<unknown>): Promise<void> {
    const { site, webConsole, seed, only, count } = this.#options;
    if (!only.test(name)) return;
    // A story makes the same choices if it runs alone.
    const prng = createPrng(crc32(Buffer.from(`${seed} ${name}`)));
    const breach = (what: string, evidence: string) =>
      this.#fail(`BREACH in "${name}": ${what}\n${evidence}`);
    const [actors, operator] = [
      new Actors(site, prng),
      new Operator(site, prng, webConsole, { count, breach }),
    ];
    const area = `${name.replaceAll(" ", "-")}/`;
    const [staging, prod] = [`${area}staging/`, `${area}prod/`];
    await this.#attempt(name, async () => {
      await actors.install(staging, prod);
      await story({ site, prng, actors, operator, area, staging, prod });
    });
  }

  async #attempt(name: string, work: () => Promise<unknown>): Promise<void> {
    this.#options.site.log.push(`# ${name}`);
    await work().catch((error: Error) => this.#fail(`FAILED in "${name}": ${error.stack}`));
  }

  #fail(text: string): void {
    this.#hasPassed = false;
    this.#options.site.log.push(text);
    console.log(text.replaceAll("\n", "\n    "));
  }
}
