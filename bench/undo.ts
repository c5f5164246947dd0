/**
 * Measures `undo` after a month of history: 3 million writes to 20 busy keys, a daily job that creates keys and another that deletes
 * them (200,000 in all), 50 deploys, and a compaction every hour that keeps the last hour. Compares the CPU time of the command and
 * the member together with that of `get`, and exits with 1 if a limit is exceeded.
 *
 * Usage: `npm run bench -- undo [--repeat 7] [--storage memory] [--folder DIR]`
 *
 * Most writes are sent in transactions, to save time. They have a revision each where that makes the measured commands slower:
 * the busy keys on the first day and in the store, and the jobs of the last three days. `--folder` keeps the data, which can then
 * be measured again on the same day.
 * Requires Linux and python3.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { parseArgs } from "node:util";
import type { MetaStoreClient } from "../src/index.ts";
import type { ServerProcess } from "../test/support/harness/index.ts";
import { repositoryRoot } from "../test/support/harness/programs.ts";
import { PseudoTerminal } from "../test/unit/cli/tui/pty.ts";
import {
  commandFor,
  compareQueries,
  outputOf,
  printLogSize,
  type Query,
  runScenario,
  setClock,
  WAIT_MS,
} from "./harness/aged-member.ts";

const { connect, op }: typeof import("../src/index.ts") = await import(
  pathToFileURL(join(repositoryRoot, "dist/index.js")).href
);

const { values: flags } = parseArgs({
  options: {
    repeat: { type: "string", default: "7" },
    storage: { type: "string", default: "memory" },
    folder: { type: "string" },
  },
});

const [BUSY_WRITES, BUSY_KEYS, DELETIONS, DEPLOYS, DEPLOY_KEYS, DAYS] = [3_000_000, 20, 200_000, 50, 40, 30];
/** The step of the clock. It is well below the pause that ends the run of a busy key. */
const STEP_MS = 120_000;
const HOUR_STEPS = 3_600_000 / STEP_MS;
const DAY_STEPS = 24 * HOUR_STEPS;
const STEPS = DAYS * DAY_STEPS;
const DEPLOY_STEPS = STEPS / DEPLOYS;
/** The step of the deploy that the first screen must show. */
const YESTERDAY = STEPS - DAY_STEPS;
const REQUESTS_IN_FLIGHT = 200;
const RATIO_MAX = { firstScreen: 5, threeKeys: 3 };

/**
 * Each mistake affects three keys, which sort between the other keys. The deletion is the harder case, because only a search of
 * the whole month shows that nobody has used the missing keys since.
 */
const mistakes = [
  { label: "three keys changed yesterday", author: "alice", step: YESTERDAY - HOUR_STEPS, isDeletion: false },
  { label: "three keys deleted on day 1", author: "bob", step: 13 * HOUR_STEPS, isDeletion: true },
].map((mistake) => ({
  ...mistake,
  keys: ["config", "limits", "users"].map((folder) => `${folder}/${mistake.author}`),
}));

type Write = ReturnType<typeof op.put | typeof op.delete>;

const startMs = Date.now() - STEPS * STEP_MS;
const clients = new Map<string, MetaStoreClient>();
const noteAt = (step: number): string => `v2.${Math.floor(step / DEPLOY_STEPS)}`;

/** Returns the numbers below `total` that fall into one of several equal parts. */
function shareOf(total: number, part = 0, parts = 1): number[] {
  const from = Math.round((total * part) / parts);
  return Array.from({ length: Math.round((total * (part + 1)) / parts) - from }, (_, i) => from + i);
}

function clientOf({ endpoint }: ServerProcess, author: string): MetaStoreClient {
  const name = `${author} ${endpoint}`;
  if (!clients.has(name)) clients.set(name, connect({ endpoints: [endpoint], author, timeoutMs: WAIT_MS }));
  return clients.get(name)!;
}

/** Sends writes in transactions of a given size, and returns the last revision. */
async function send(client: Pick<MetaStoreClient, "txn">, writes: Write[], size = 1): Promise<number> {
  let last = 0;
  await Promise.all(
    shareOf(Math.min(REQUESTS_IN_FLIGHT, Math.ceil(writes.length / size))).map(async () => {
      while (writes.length > 0) {
        const { header } = await client.txn({ then: writes.splice(0, size) });
        last = Math.max(last, header.revision);
      }
    }),
  );
  return last;
}

async function build(server: ServerProcess): Promise<void> {
  const agent = clientOf(server, "agent");
  await send(
    clientOf(server, "setup"),
    mistakes.flatMap(({ keys }) => keys.map((key) => op.put(key, "good"))),
  );
  for (let [step, hourAgo] = [0, 1]; step < STEPS; step++) {
    setClock(server, startMs + step * STEP_MS, startMs + (step + 1) * STEP_MS);
    const size = step < DAY_STEPS || step >= STEPS - 2 * HOUR_STEPS ? 1 : BUSY_KEYS;
    const beats = shareOf(BUSY_WRITES, step, STEPS).map((beat) =>
      op.put(`status/node-${beat % BUSY_KEYS}`, JSON.stringify({ beat, state: "running" })),
    );
    const revision = await send(agent, beats, size);
    await runJobs(server, step);
    if (step % HOUR_STEPS > 0) continue;
    // A physical compaction responds after the changes have been saved, so each compaction writes a file.
    await agent.kv.compact(hourAgo, { physical: true });
    hourAgo = revision;
  }
}

async function runJobs(server: ServerProcess, step: number): Promise<void> {
  const size = step >= STEPS - 3 * DAY_STEPS ? 1 : 100;
  const hour = (step % DAY_STEPS) / HOUR_STEPS;
  const jobKeys = () => shareOf(DELETIONS, Math.floor(step / DAY_STEPS), DAYS).map((job) => `jobs/${job}`);
  if (hour === 6)
    await send(
      clientOf(server, "scheduler"),
      jobKeys().map((key) => op.put(key, "queued")),
      size,
    );
  if (hour === 18)
    await send(
      clientOf(server, "cleanup"),
      jobKeys().map((key) => op.delete(key)),
      size,
    );
  if ((step - YESTERDAY) % DEPLOY_STEPS === 0) {
    const note = noteAt(step);
    const deploy = await clientOf(server, "deploy").operation({ note });
    await send(
      deploy,
      shareOf(DEPLOY_KEYS).map((i) => op.put(`config/service-${i}`, note)),
    );
  }
  for (const { author, keys, isDeletion } of mistakes.filter((mistake) => mistake.step === step))
    await send(
      clientOf(server, author),
      keys.map((key) => (isDeletion ? op.delete(key) : op.put(key, "bad"))),
    );
}

/** Returns the time zone in which a time has the given hour. */
function timeZoneAt(time: Date, hour: number): string {
  const hoursBehind = ((time.getUTCHours() - hour + 36) % 24) - 12;
  return `Etc/GMT${hoursBehind < 0 ? "" : "+"}${hoursBehind}`;
}

async function showFirstScreen(command: readonly string[], timeZone: string): Promise<undefined> {
  const terminal = PseudoTerminal.run(command, { env: { TZ: timeZone } });
  try {
    await terminal.shows(noteAt(YESTERDAY), 0, 60_000);
    terminal.type("\x03");
    assert.equal((await terminal.end()).code, 130);
  } finally {
    terminal.kill();
  }
}

/** Returns the query that undoes a mistake by the ID from the unfiltered list. Its cleanup brings the mistake back. */
function undoQuery(
  server: ServerProcess,
  list: string,
  { label, author, keys }: (typeof mistakes)[number],
): Query {
  const id = list
    .split("\n")
    .map((line) => line.split("\t"))
    .find((fields) => fields[2]?.includes(author))?.[0];
  assert.ok(id, list);
  return {
    label: `undo of ${label}`,
    args: ["undo", id, "--yes", "-o", "json"],
    async run(command) {
      const { changes, undoId } = JSON.parse(await outputOf(command));
      assert.deepEqual(changes.map(({ key }: { key: string }) => key).sort(), keys);
      return async () => {
        for (const key of keys)
          assert.equal((await clientOf(server, author).get(key))?.value.toString(), "good");
        await outputOf(commandFor(server, ["undo", undoId, "--yes"]));
      };
    },
  };
}

async function measure(server: ServerProcess): Promise<void> {
  await printLogSize(server, BUSY_WRITES + 2 * DELETIONS);
  const get: Query = {
    label: "get",
    args: ["get", "config/service-0"],
    run: async (command) => void assert.match(await outputOf(command), /^v2/),
  };
  const check = async (queries: readonly Query[], ratioMax: number): Promise<void> => {
    if (Math.max(...(await compareQueries(server, [get, ...queries], Number(flags.repeat)))) <= ratioMax)
      return;
    console.log(`FAIL the limit is ${ratioMax} times get`);
    process.exitCode = 1;
  };
  const agent = clientOf(server, "agent");
  const [endTime] = await agent.commitTimes([(await agent.get("status/node-0"))!.revision]);
  // The list covers all of yesterday, so it reads the most late in the day.
  const screens = [12, 23].map(
    (hour): Query => ({
      label: `first screen of undo at ${hour} h`,
      args: ["undo"],
      run: (command) => showFirstScreen(command, timeZoneAt(endTime!, hour)),
    }),
  );
  // The undos would push the deploy off the first screen, so they come last.
  await check(screens, RATIO_MAX.firstScreen);
  const list = await outputOf(commandFor(server, ["log", "--limit", "0"]));
  await check(
    mistakes.map((mistake) => undoQuery(server, list, mistake)),
    RATIO_MAX.threeKeys,
  );
}

try {
  const serverFlags = ["--storage", flags.storage, "--change-log-retention", `${DAYS + 1}d`];
  await runScenario({ folder: flags.folder, flags: serverFlags, startMs, build, measure });
} finally {
  for (const client of clients.values()) await client.close();
}
