/**
 * Cancels every asynchronous call of the client at its successive steps. `npm test` draws a sample of the calls and of
 * their steps, and METASTORE_FULL=1 tries every step of every call in every way.
 */

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createPrng } from "../../../../src/lib/prng.ts";
import { repositoryRoot } from "../../../support/harness/programs.ts";
import { type Cancellation, CancellationFixture } from "./fixture.ts";
import { scenarios } from "./scenarios.ts";

const isFull = process.env["METASTORE_FULL"] === "1";
const seed = Number(process.env["METASTORE_SEED"] ?? 1);
/** More microtasks than any call needs to get from a response to its next request. */
const MICROTASKS_MAX = 32;

/** Returns the public members of the exported types that return a promise, an async iterable or a running stream. */
function asynchronousMembers(): string[] {
  const folder = join(repositoryRoot, "src/client");
  const exported = new Set(readFileSync(join(folder, "index.ts"), "utf8").match(/\w+/g));
  const source = readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => path.endsWith(".ts"))
    .map((path) => readFileSync(join(folder, path), "utf8"))
    .join("\n");
  const asyncType = "(Promise<|Async\\w+<|(Listing|Watcher|LeaseKeepAlive|SnapshotDownload)\\b)";
  const isAsync = new RegExp(
    `^ {2}(async |readonly \\w+: ${asyncType})|^( {2}\\S.*| {2})\\): ${asyncType}`,
    "m",
  );
  const types = [...source.matchAll(/^export (?:class|interface) (\w+)(?![^\n]*\{\}$).*?^}$/gms)];
  // Every public member has a doc comment, so the comments separate the members.
  return types.flatMap(([body, type]) =>
    [...body.matchAll(/^ {2}\/\*\*(.*?)\*\/\n(.*?[;{])$/gms)].flatMap(([, comment, head]) => {
      const name = /^ {2}(?:async |readonly |get )?\*?(\w+|\[.*?\])[(<:]/.exec(head!)?.[1];
      const isPublic = exported.has(type!) && name !== undefined && !comment!.includes("@internal");
      return isPublic && isAsync.test(head!) ? [`${type}.${name}`] : [];
    }),
  );
}

describe(`Cancelling a call of the client (seed ${seed})`, function () {
  this.timeout(isFull ? 1_800_000 : 120_000);
  const fixture = new CancellationFixture();
  before(() => fixture.start());
  after(() => fixture.stop());

  it("has a scenario for exactly the asynchronous members of the public API", () => {
    const covered = new Set([...scenarios.keys()].map((name) => name.replace(/ \(.*/, "")));
    const members = asynchronousMembers();
    const missing = members.filter((name) => !covered.has(name));
    const unknown = [...covered].filter((name) => !members.includes(name));
    assert.deepEqual({ missing, unknown }, { missing: [], unknown: [] });
  });

  for (const [name, method] of [
    ["Namespace.watch", "Watch"],
    ["Namespace.put (ttl)", "LeaseGrant"],
  ] as const) {
    it(`leaves nothing on the server if ${name} is aborted just after its ${method} request`, async () => {
      const scenario = scenarios.get(name)!;
      const step = (await fixture.run(scenario)).steps.indexOf(`request ${method}`);
      assert.notEqual(step, -1);
      await fixture.run(scenario, { way: "abort", step, isResponseLost: false, microtasks: 0 });
    });
  }

  const isDrawn = (index: number, name: string): boolean =>
    isFull || (index + seed) % 12 === 0 || ["Namespace.withLock", "Session.register"].includes(name);
  for (const [index, [name, scenario]] of [...scenarios].entries()) {
    if (!isDrawn(index, name)) continue;
    it(`settles ${name}, and leaves no call, timer, watch, key or lease behind`, async () => {
      const random = createPrng(seed + 1_000 * index);
      const { steps, isAbortable } = await fixture.run(scenario);
      const ways = (["abort", "close", "destroy"] as const).filter((way) => way !== "abort" || isAbortable);
      const all = steps.flatMap((kind, step) =>
        (kind.startsWith("arrival") ? [false, true] : [false]).flatMap((isResponseLost) =>
          ways.map(
            (way): Cancellation => ({ way, step, isResponseLost, microtasks: random.below(MICROTASKS_MAX) }),
          ),
        ),
      );
      const sample = () =>
        Array.from({ length: Math.ceil(all.length / 40) }, () => all[random.below(all.length)]!);
      for (const cancellation of isFull ? all : sample()) await fixture.run(scenario, cancellation);
    });
  }
});
