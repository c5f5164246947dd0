/** Runs one seed: prepares its keys, runs and resumes the command under the seed's faults, and judges each result. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { createPrng, type Prng } from "../../../src/lib/prng.ts";
import { repositoryRoot } from "../../support/harness/index.ts";
import { untilSucceeds } from "../../support/harness/polling.ts";
import type { Cluster } from "../cluster/harness/index.ts";
import { History } from "./history.ts";
import { countFields, type Evidence, judgeReport, judgeWrites, type Report } from "./judge.ts";
import { OtherClients } from "./other-clients.ts";
import { type HeldRequest, RequestProxy } from "./proxy.ts";
import { type Action, pick, type Scenario, type WriteFaults } from "./scenario.ts";
import { prepareTask, type Task } from "./task.ts";

/** Ends a command that hangs, so that the run reports it. */
const COMMAND_LIMIT_MS = 180_000;

const noFaults: WriteFaults = { before: [], during: [], after: [], delivery: "normal" };

/** What all seeds on one cluster share. */
export interface Arena {
  readonly cluster: Cluster;
  readonly client: MetaStoreClient;
  readonly folder: string;
  /** Counts how often something has happened. */
  count(what: string, times?: number): void;
}

interface Result {
  readonly exitCode: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export class Trial {
  /** What has happened so far, for a failure report. */
  readonly log: string[] = [];
  readonly #arena: Arena;
  readonly #scenario: Scenario;
  readonly #prng: Prng;
  readonly #root: string;
  readonly #keys: readonly string[];
  readonly #history: History;
  readonly #others: OtherClients;
  readonly #proxy: RequestProxy;
  readonly #uncertainKeys = new Set<string>();
  #task!: Task;
  #child: ChildProcess | undefined;
  /** The signal that the running process has received. */
  #signal: WriteFaults["signal"];
  /** The handling of the requests so far. Requests are handled one at a time. */
  #handling: Promise<void> = Promise.resolve();
  #lateRequest: HeldRequest | undefined;
  #readCount = 0;
  #writeCount = 0;
  #startRevision = 0;
  #plannedRevision: number | undefined;
  #isCompacted = false;

  constructor(arena: Arena, scenario: Scenario) {
    const { seed, keyCount } = scenario;
    this.#arena = arena;
    this.#scenario = scenario;
    this.#prng = createPrng(~seed);
    this.#root = `seed${seed}/`;
    const names = Array.from({ length: keyCount }, (_, index) => `k/${String(index).padStart(3, "0")}`);
    this.#keys = ["k", ...names, "k0"].map((name) => this.#root + name);
    this.#history = new History(`${this.#root}marker/`);
    this.#others = new OtherClients(arena.client, this.#history, this.#prng);
    this.#proxy = new RequestProxy(pick(this.#prng, arena.cluster.members).endpoint, (request) => {
      this.#handling = this.#handling.then(() => this.#handle(request));
      // The failure is reported when the command has exited.
      this.#handling.catch(() => this.#child?.kill("SIGKILL"));
    });
  }

  /** Returns the violations. */
  async run(): Promise<string[]> {
    const watcher = this.#arena.client.watch(prefix(this.#root));
    watcher.on("event", (event) => this.#history.add(event));
    watcher.on("error", (error) => this.log.push(`the watch failed: ${error.message}`));
    try {
      await watcher.created;
      await this.#prepare();
      return await this.#runAndResume(await this.#proxy.listen());
    } finally {
      watcher.cancel();
      this.#proxy.close();
    }
  }

  async #prepare(): Promise<void> {
    const [scenario, prng, history, others] = [this.#scenario, this.#prng, this.#history, this.#others];
    const under = `${this.#root}k/`;
    const exportKeys = async (format: string) => {
      const args = ["export", under, "--prefix", "--format", format, "--endpoints", this.#proxy.target];
      const { exitCode, stdout, stderr } = await this.#execute(args);
      if (exitCode !== 0) throw new Error(`the export failed: ${stderr}`);
      return { text: stdout, revision: history.revision };
    };
    this.#task = await prepareTask({
      scenario,
      prng,
      history,
      others,
      prefix: under,
      keys: this.#keys,
      exportKeys,
    });
    this.#note(`command: ${scenario.command}`);
    await this.#act(scenario.beforeStart, "before the command");
    this.#startRevision = await others.commit();
  }

  async #runAndResume(endpoint: string): Promise<string[]> {
    const { args, input } = this.#task;
    const flags = ["-o", "json", "--endpoints", endpoint];
    for (let line = [...args, "--yes"], isFirst = true; ; isFirst = false) {
      this.#signal = undefined;
      const resumedRevision = isFirst ? undefined : this.#history.revision;
      const result = await this.#execute([...line, ...flags], isFirst ? input : "");
      await this.#handling;
      this.#plannedRevision ??= this.#history.revision;
      await this.#deliverLateRequest();
      await this.#others.commit();
      const violations = this.#judge(result, resumedRevision);
      const [plan] = this.#savedPlans();
      if (violations.length > 0 || plan === undefined || this.#signal === undefined) return violations;
      await this.#act(this.#scenario.beforeResume, "before a resumption");
      this.#note(`resumption after ${this.#signal}`);
      line = ["resume", plan];
    }
  }

  #judge({ exitCode, stdout, stderr }: Result, resumedRevision: number | undefined): string[] {
    const evidence: Evidence = {
      command: this.#task.args[0]!,
      history: this.#history,
      goalOf: this.#task.goalOf,
      keys: [...new Set([...this.#keys, ...this.#history.keys])],
      startRevision: this.#startRevision,
      plannedRevision: this.#plannedRevision!,
      uncertainKeys: this.#uncertainKeys,
      hasAuthors: this.#arena.cluster.kind === "metastore" && !this.#isCompacted,
      isCompacted: this.#isCompacted,
      isInterrupted: this.#signal !== undefined,
      resumedRevision,
      hasChangeLog: this.#arena.cluster.kind === "metastore",
      stderr,
    };
    const violations = judgeWrites(evidence);
    const plans = this.#savedPlans();
    if (this.#signal === "SIGKILL")
      return plans.length === 1 ? violations : [...violations, "the plan is lost"];
    if (stdout === "") return [...violations, ...this.#judgeSilence(exitCode)];
    const report = JSON.parse(stdout) as Report;
    const { changes: _, ...totals } = report;
    this.log.push(JSON.stringify(totals));
    if (this.#signal === undefined || report.plan === undefined)
      for (const field of Object.values(countFields))
        this.#arena.count(`keys reported: ${field}`, report[field]);
    else this.#arena.count("keys reported after SIGINT: unknown", report.unknown);
    if (plans.join() !== (report.plan ?? "")) violations.push(`the saved plans are [${plans}]`);
    return [...violations, ...judgeReport(report, exitCode, evidence)];
  }

  /** A command may end without a report only while it plans, and only for a reason that the test has given it. */
  #judgeSilence(exitCode: number | null): string[] {
    const isExplained =
      (exitCode === 130 && this.#signal === "SIGINT") ||
      (exitCode === 8 && this.#isCompacted) ||
      (exitCode === 3 && this.#keys.every((key) => this.#isEmptyGoal(key)));
    this.#note(`exit code ${exitCode} while planning`);
    return isExplained && this.#writeCount === 0 ? [] : [`exit code ${exitCode} without a report`];
  }

  #isEmptyGoal(key: string): boolean {
    const goal = this.#task.goalOf(key);
    const states = this.#history.statesIn(key, this.#startRevision);
    return goal === undefined || (goal.wanted === undefined && states.includes(undefined));
  }

  async #handle(request: HeldRequest): Promise<void> {
    if (request.writtenKeys.length > 0) return this.#handleWrite(request);
    const { readIndex, actions, isInterrupted } = this.#scenario.planning;
    if (this.#plannedRevision === undefined && this.#readCount++ === readIndex) {
      await this.#act(actions, "while planning");
      if (isInterrupted) this.#send("SIGINT", "while planning");
    }
    await request.forward();
    request.respond();
  }

  async #handleWrite(request: HeldRequest): Promise<void> {
    const { writtenKeys } = request;
    const index = this.#writeCount++;
    const { before, during, after, delivery, signal } = this.#scenario.writes[index] ?? noFaults;
    this.#plannedRevision ??= this.#history.revision;
    this.log.push(`transaction ${index}: ${writtenKeys[0]} to ${writtenKeys.at(-1)}`);
    await this.#act(
      before,
      index === 0 ? "between the plan and the first write" : "between writes",
      writtenKeys,
    );
    await this.#deliverLateRequest();
    const isForwarded = delivery !== "lost request" && delivery !== "late request";
    // A request that the old leader has accepted ends with its connection. One that it never got would time out.
    if (during.includes("leader kill"))
      this.#proxy.target = (await this.#arena.cluster.waitForLeader()).endpoint;
    const [hasResponse] = await Promise.all([
      isForwarded && request.forward(),
      this.#act(during, "during a write"),
    ]);
    if (delivery !== "normal") this.#note(`fault: ${delivery}`);
    await this.#act(
      after,
      delivery === "normal" ? "before a response" : "while an outcome is unknown",
      writtenKeys,
    );
    // A transaction can be sent before a signal arrives, and be held for longer than an interrupted command waits.
    const isAbandoned = this.#signal !== undefined && request.isAbandoned();
    if (!hasResponse || delivery !== "normal" || signal === "SIGKILL" || isAbandoned)
      for (const key of writtenKeys) this.#uncertainKeys.add(key);
    if (signal !== undefined) this.#send(signal, "during a write");
    if (delivery === "late request") this.#lateRequest = request;
    if (delivery === "normal") request.respond();
    else if (delivery !== "withheld response") request.disconnect();
  }

  async #deliverLateRequest(): Promise<void> {
    await this.#lateRequest?.forward();
    this.#lateRequest = undefined;
  }

  #send(signal: NonNullable<WriteFaults["signal"]>, when: string): void {
    // A second signal would mean "do not wait for the response".
    if (this.#signal !== undefined) return;
    this.#signal = signal;
    this.#child?.kill(signal);
    this.#note(`${signal}: ${when}`);
  }

  /** @param hotKeys - The keys of the transaction that is being held. Most writes go to them. */
  async #act(actions: readonly Action[], when: string, hotKeys = this.#keys): Promise<void> {
    for (const action of actions) {
      if (action === "write") await this.#write(hotKeys);
      else if (action === "compaction") await this.#compact();
      else await this.#changeLeader(action === "leader kill");
      this.#note(`${action}: ${when}`);
    }
  }

  async #write(hotKeys: readonly string[]): Promise<void> {
    const prng = this.#prng;
    await this.#others.commit();
    const some = Array.from({ length: 1 + prng.below(3) }, () =>
      pick(prng, prng.below(4) > 0 ? hotKeys : this.#keys),
    );
    const isAll = hotKeys !== this.#keys && hotKeys.length < 20 && prng.below(4) === 0;
    await this.#others.change(isAll ? hotKeys : some, (key) => this.#task.goalOf(key)?.wanted?.value);
  }

  async #compact(): Promise<void> {
    await this.#arena.client.kv.compact(await this.#others.commit(), { physical: true });
    this.#isCompacted = true;
  }

  async #changeLeader(isKill: boolean): Promise<void> {
    const { cluster } = this.#arena;
    const leader = await cluster.waitForLeader();
    const successor = cluster.members.find((member) => member !== leader)!;
    if (isKill) {
      await leader.kill();
      await cluster.waitForLeader();
      await cluster.heal();
    } else await untilSucceeds(async () => (await cluster.waitForLeader()).admin.moveLeader(successor.id!));
  }

  async #execute(args: readonly string[], input = ""): Promise<Result> {
    // Loading extra certificates can take longer than the command itself.
    const { NODE_EXTRA_CA_CERTS: _, ...inherited } = process.env;
    const env = { ...inherited, XDG_STATE_HOME: this.#stateFolder, METASTORE_TIMEOUT: "1m" };
    const options = { env, timeout: COMMAND_LIMIT_MS, killSignal: "SIGKILL" } as const;
    const child = spawn(process.execPath, [join(repositoryRoot, "bin", "run.js"), ...args], options);
    this.#child = child;
    this.log.push(`$ metastore ${args.join(" ")}`);
    child.stdin.on("error", (error) => this.log.push(`stdin: ${error.message}`)).end(input);
    const [stdout, stderr] = await Promise.all([
      text(child.stdout),
      text(child.stderr),
      once(child, "close"),
    ]);
    this.log.push(`exit ${child.exitCode ?? child.signalCode} ${stderr.trim()}`);
    return { exitCode: child.exitCode, stdout, stderr };
  }

  get #stateFolder(): string {
    return join(this.#arena.folder, this.#root);
  }

  #savedPlans(): string[] {
    const folder = join(this.#stateFolder, "metastore", "plans");
    return existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : [];
  }

  #note(what: string): void {
    this.log.push(`${what} (revision ${this.#history.revision})`);
    this.#arena.count(what);
  }
}
