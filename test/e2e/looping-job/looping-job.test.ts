/**
 * Checks that a job which writes three times the limit of the change log destroys neither its own undo nor that of an earlier
 * mistake. The job is a plain etcd client. The test with the default limit writes 12 GiB, and needs 10 GiB of memory.
 */

import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { stripVTControlCharacters } from "node:util";
import { allKeys, connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { checkBuild, Message, noUserConfig, RawClient } from "../../support/harness/index.ts";
import { until, untilSucceeds } from "../../support/harness/polling.ts";
import { metastoreCommand, Program } from "../../support/harness/program.ts";
import { RecorderProcess } from "../../support/harness/recorder-process.ts";
import { sampleIn } from "../../support/metrics.ts";
import { PseudoTerminal } from "../../unit/cli/tui/pty.ts";
import { Cluster, type Member } from "../cluster/harness/index.ts";

const SMALL_LIMIT_BYTES = 64 * 1024 ** 2;
const smallLimitFlag = `--change-log-max-size=${SMALL_LIMIT_BYTES}`;
const WAIT_MS = 600_000;
const PUTS_IN_FLIGHT = 50;
const ARROW_UP = "\u001b[A";

interface Job {
  readonly keyCount: number;
  readonly valueBytes: number;
  /** Without this, only the server compacts while the job runs. */
  readonly roundsPerCompaction?: number;
}

const manyKeys: Job = { keyCount: 1_000, valueBytes: 5_000, roundsPerCompaction: 4 };
const largeValues: Job = { keyCount: 4, valueBytes: 1_000_000 };

/** Takes back a mistake through a member, and returns what the command has printed. */
type Undo = (member: Member) => Promise<string>;

describe("Undo after a job has written three times the limit of the change log", function () {
  this.timeout(7_200_000);
  let folder: string;
  let cluster: Cluster;
  let installer: MetaStoreClient;
  let plainClient: RawClient;
  let recorder: RecorderProcess | undefined;
  /** The keys and the hashes of their values before both mistakes. */
  let goodState: string[];
  /** The flags that select the time in which the job ran. */
  let period: string[];

  before(checkBuild);
  afterEach(async function () {
    installer?.destroy();
    plainClient?.close();
    await recorder?.program.kill();
    recorder = undefined;
    await cluster?.close();
    if (this.currentTest?.isFailed()) console.log(`The members' data and output are in ${folder}.`);
    else rmSync(folder, { recursive: true, force: true });
  });

  it("restores a deletion and 1,000 keys through every member, with a limit of 64 MiB", async () => {
    await start({ kind: "metastore", size: 3, storage: "mixed", flags: [smallLimitFlag] });
    await install(manyKeys);
    await makeMistakes(manyKeys, SMALL_LIMIT_BYTES);
    await assertRestores([undoBusyKeys, undoPeriod]);
  });

  it("restores a deletion and 1,000 keys through a recorder, with a limit of 64 MiB", async () => {
    await start({ kind: "etcd", size: 1 });
    await install(manyKeys);
    await startRecorder();
    await makeMistakes(manyKeys, SMALL_LIMIT_BYTES);
    await assertRestores([undoBusyKeys, undoPeriod]);
  });

  // etcd records no authors, so only the period distinguishes the job from the installation.
  it("restores values that were written just before the job through a recorder, with a limit of 64 MiB", async () => {
    await start({ kind: "etcd", size: 1 });
    await startRecorder();
    await install(manyKeys);
    await makeMistakes(manyKeys, SMALL_LIMIT_BYTES);
    await assertRestores([undoPeriod]);
  });

  it("restores a deletion and four values of 1 MB through every member, with default flags", async () => {
    await start({ kind: "metastore", size: 3 });
    await install(largeValues);
    const limitBytes = await until(
      async () => (await metricOf(cluster.members[0]!, "change_log_limit_bytes")) || undefined,
    );
    await makeMistakes(largeValues, limitBytes);
    await assertRestores([undoBusyKeys, undoPeriod]);
  });

  async function start(options: Omit<Parameters<typeof Cluster.start>[0], "folder">): Promise<void> {
    folder = mkdtempSync(join(tmpdir(), "metastore-looping-job-"));
    cluster = await Cluster.start({ ...options, folder, isProxied: false });
    const { endpoint } = await cluster.waitForLeader();
    installer = connect({ endpoints: endpoint, timeoutMs: WAIT_MS });
    plainClient = new RawClient(endpoint);
  }

  async function startRecorder(): Promise<void> {
    const flags = ["--endpoints", cluster.members[0]!.endpoint, smallLimitFlag];
    recorder = await RecorderProcess.start(join(folder, "changes"), flags);
    await recorder.caughtUp();
  }

  async function install(job: Job): Promise<void> {
    for (const name of ["host", "pool", "timeout"])
      await installer.put(`config/${name}`, `good ${name}`, { note: "install" });
    await writeRound(job, (key, value) => installer.kv.put(key, value, { note: "install" }));
    goodState = await readState();
  }

  /** Deletes `config/`, runs the job, and waits until both are only in change logs that are within their limit. */
  async function makeMistakes(job: Job, limitBytes: number): Promise<void> {
    await plainClient.delete("config/", "config0");
    const since = await quietTime();
    const rounds = Math.ceil((3 * limitBytes) / (job.keyCount * job.valueBytes));
    for (let round = 1; round <= rounds; round++) {
      // A busy host can cause an election, after which a job tries again.
      await writeRound(job, (key, value) => untilSucceeds(() => plainClient.put(key, value), WAIT_MS));
      if (round % (job.roundsPerCompaction ?? rounds) === 0 || round === rounds) await compact();
    }
    period = ["--since", since, "--until", await quietTime()];
    for (const member of cluster.members) {
      const sizeBytes = () => recorder?.metric("bytes") ?? metricOf(member, "change_log_bytes");
      await until(async () => (await sizeBytes()) <= limitBytes, "the log is within its limit", WAIT_MS);
    }
  }

  /** Returns a time between two writes. The history's times are accurate to a second. */
  async function quietTime(): Promise<string> {
    await recorder?.caughtUp();
    const time = new Date(Date.now() + 1_500);
    await sleep(3_000);
    return time.toISOString();
  }

  async function compact(): Promise<void> {
    await recorder?.caughtUp();
    const { revision } = (await installer.kv.range("any")).header;
    const physical = new Message().integer(1, revision).integer(2, 1);
    await plainClient.call("/etcdserverpb.KV/Compact", physical, WAIT_MS);
  }

  async function assertRestores(undosOfJob: readonly Undo[]): Promise<void> {
    for (const member of cluster.members) {
      await assertUndoes(member, "config/", undoDeletion);
      for (const undo of undosOfJob) await assertUndoes(member, "job/", undo);
      if (recorder !== undefined) assert.equal(await recorder.metric("gaps"), 0);
      else assert.equal(await metricOf(member, "undo_impaired"), 0, "thinning has raised an alert");
    }
  }

  /** Checks that `undo` restores exactly one prefix. Then undoes that undo, so that the next one finds the same mistake. */
  async function assertUndoes(member: Member, under: string, undo: Undo): Promise<void> {
    const badState = await readState();
    const isUnder = (line: string) => line.startsWith(under);
    const output = await undo(member);
    const expected = [...goodState.filter(isUnder), ...badState.filter((line) => !isUnder(line))];
    assert.deepEqual(await readState(), expected.sort(), output);
    const hint = /To undo this: metastore (.*\S)/.exec(output)?.[1] ?? assert.fail(output);
    await run(member, [...hint.replace(/ --(changes|endpoints|timeout)[ =]\S+/g, "").split(" "), "--yes"]);
    assert.deepEqual(await readState(), badState);
  }

  const undoDeletion: Undo = async (member) => {
    const list = await run(member, ["log"]);
    const id = list.match(/^\S+(?=\t.*deleted.*config\/)/gm)?.at(-1) ?? assert.fail(list);
    return run(member, ["undo", id, "--yes"]);
  };

  const undoPeriod: Undo = (member) => run(member, ["undo", "--all", "job/", ...period, "--yes"]);

  const undoBusyKeys: Undo = async (member) => {
    const env = { XDG_STATE_HOME: folder, NO_COLOR: "1" };
    const terminal = PseudoTerminal.run(commandFor(member, ["undo"]), { env, columns: 200 });
    // The key "a" marks every entry.
    const keysByPrompt = {
      "Busy keys: job/": `${ARROW_UP}\r`,
      "Undo which writes?": "a\r",
      "Continue?": "y",
    };
    try {
      for (const [prompt, keys] of Object.entries(keysByPrompt)) {
        await terminal.shows(prompt, 0, WAIT_MS);
        terminal.type(keys);
      }
      const { code, output } = await terminal.end();
      assert.equal(code, 0, output);
      return stripVTControlCharacters(output);
    } finally {
      terminal.kill();
    }
  };

  async function run(member: Member, words: readonly string[]): Promise<string> {
    const env = { ...process.env, ...noUserConfig, XDG_STATE_HOME: folder };
    const program = new Program(commandFor(member, words), { env });
    await program.succeed(WAIT_MS);
    return program.stdout + program.stderr;
  }

  function commandFor({ endpoint }: Member, words: readonly string[]): string[] {
    const source = recorder === undefined ? [] : ["--changes", recorder.path];
    return metastoreCommand([...words, ...source, "--endpoints", endpoint, "--timeout", `${WAIT_MS}ms`]);
  }

  async function readState(): Promise<string[]> {
    const { kvs } = await installer.kv.range(allKeys);
    return kvs.map((kv) => `${kv.keyString()} ${createHash("sha1").update(kv.value).digest("hex")}`).sort();
  }
});

async function writeRound(job: Job, put: (key: string, value: Buffer) => Promise<unknown>): Promise<void> {
  const keys = Array.from({ length: job.keyCount }, (_, index) => `job/${index}`);
  while (keys.length > 0)
    await Promise.all(keys.splice(0, PUTS_IN_FLIGHT).map((key) => put(key, randomBytes(job.valueBytes))));
}

async function metricOf(member: Member, name: string): Promise<number> {
  return sampleIn(await member.process.metrics(), `metastore_${name}`);
}
