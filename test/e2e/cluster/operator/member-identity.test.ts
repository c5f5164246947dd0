import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { RawClient, repositoryRoot, ServerProcess } from "../../../support/harness/index.ts";
import { until } from "../../../support/harness/polling.ts";
import { freePort } from "../../../support/harness/ports.ts";

const program = [process.execPath, join(repositoryRoot, "bin", "run.js")];

/**
 * One host of a cluster, with fixed flags (as in a systemd unit), a data directory and at most one process.
 */
interface Host {
  readonly name: string;
  readonly peerUrl: string;
  readonly process: ServerProcess;
  readonly dataDir: string;
  /** If true, the member starts with `--initial-cluster-state=existing`. */
  readonly isJoining?: boolean;
  /** If true, the member starts with `--force-new-cluster`. */
  readonly isForced?: boolean;
  /** Value of `--initial-cluster-token`. */
  readonly token?: string;
}

/**
 * Each test loses, swaps, copies or restores data directories as an operator might, and checks that the
 * members detect it.
 */
describe("Member identity check at startup", function () {
  this.timeout(60_000);
  let folder: string;
  let hosts: Host[] = [];
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-identity-"));
    hosts = await Promise.all(["m1", "m2", "m3"].map((name) => hostOf(name)));
  });
  afterEach(async () => {
    await Promise.all(hosts.map((host) => host.process.kill()));
    rmSync(folder, { recursive: true, force: true });
  });

  async function hostOf(name: string): Promise<Host> {
    const process = await ServerProcess.prepare({
      kind: "bare",
      folder: join(folder, name),
      bareCommand: () => [],
    });
    const port = await freePort();
    return { name, peerUrl: `http://127.0.0.1:${port}`, process, dataDir: join(folder, name, "data") };
  }

  const initialCluster = (): string => hosts.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");

  function spawn(storage: string, ...started: readonly Host[]): void {
    for (const { name, peerUrl, process, dataDir, isJoining, isForced, token } of started) {
      const clientUrl = `http://${process.endpoint}`;
      const flags = {
        name,
        "data-dir": dataDir,
        storage,
        "initial-cluster": initialCluster(),
        "listen-peer-urls": peerUrl,
        "initial-advertise-peer-urls": peerUrl,
        "listen-client-urls": clientUrl,
        "advertise-client-urls": clientUrl,
        "initial-cluster-state": isJoining === true ? "existing" : "new",
        ...(token !== undefined && { "initial-cluster-token": token }),
      };
      const args = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
      const force = isForced === true ? ["--force-new-cluster"] : [];
      process.setCommand([...program, "serve", ...args, ...force]);
      process.spawn();
    }
  }

  function logOf({ name }: Host): string {
    const path = join(folder, name, "server.log");
    return existsSync(path) ? readFileSync(path, "utf8") : "";
  }

  /** Waits until the members serve and have published their names to the cluster. */
  async function ready(...started: readonly Host[]): Promise<void> {
    await Promise.all(started.map((host) => host.process.ready(30_000)));
    const isNamed = (host: Host): boolean => {
      const log = logOf(host);
      return (
        log.lastIndexOf("ready to serve client requests") > log.lastIndexOf("listening for peer connections")
      );
    };
    await until(() => started.every(isNamed));
  }

  /** Waits for the member to exit and returns its final error message. */
  async function exitMessage(host: Host): Promise<string> {
    await host.process.exited;
    return logOf(host).split("\nError: ").at(-1) ?? "";
  }

  async function put(host: Host, ...keys: readonly string[]): Promise<void> {
    const client = new RawClient(host.process.endpoint);
    try {
      for (const key of keys) await client.put(key, host.name);
    } finally {
      client.close();
    }
  }

  async function keysAt(host: Host): Promise<string[]> {
    const client = new RawClient(host.process.endpoint);
    try {
      const { kvs } = await client.range("a", { rangeEnd: "z" });
      return kvs.map(({ key }) => String(key));
    } finally {
      client.close();
    }
  }

  const metastore = (command: string, ...args: readonly string[]): Promise<unknown> => {
    const [node = "", ...script] = program;
    return promisify(execFile)(node, [...script, "snapshot", command, ...args]);
  };

  /** Starts all members, writes one key, saves a backup and stops the members. */
  async function saveAndStop(): Promise<void> {
    const [first] = hosts as [Host];
    spawn("memory", ...hosts);
    await ready(...hosts);
    await put(first, "base");
    await metastore("save", join(folder, "backup.snap"), "--endpoints", first.process.endpoint);
    await Promise.all(hosts.map((host) => host.process.stop()));
  }

  /** Grows a single-member cluster by adding `second`. */
  async function grow(first: Host, second: Host): Promise<void> {
    const added = [...program.slice(1), "member", "add", second.name, "--peer-urls", second.peerUrl];
    await promisify(execFile)(program[0]!, [...added, "--endpoints", first.process.endpoint]);
    hosts.push(second);
    spawn("memory", { ...second, isJoining: true });
    await ready(second);
  }

  /** Restores `first` from a backup as a single-member cluster, then adds `second`. */
  async function restoreAndGrow(first: Host, second: Host): Promise<void> {
    hosts = [first];
    await saveAndStop();
    await restore(first);
    spawn("memory", first);
    await ready(first);
    await grow(first, second);
  }

  async function restore({ name, peerUrl, dataDir }: Host): Promise<void> {
    rmSync(dataDir, { recursive: true, force: true });
    const flags = ["--name", name, "--initial-cluster", initialCluster(), "--data-dir", dataDir];
    await metastore(
      "restore",
      join(folder, "backup.snap"),
      ...flags,
      "--initial-advertise-peer-urls",
      peerUrl,
    );
  }

  /** Returns how often the member has logged that it waits for `name` alone. */
  const countWaitsFor = (host: Host, name: string): number =>
    logOf(host).split(`"waitsFor":["${name}"]`).length - 1;

  for (const isJoining of [false, true]) {
    it(`forms a new cluster when its last member starts with --initial-cluster-state=${isJoining ? "existing" : "new"}`, async () => {
      const [first, second, last] = hosts as [Host, Host, Host];
      spawn("memory", first, second);
      await until(
        () => countWaitsFor(first, "m3") > 0 && countWaitsFor(second, "m3") > 0,
        "both wait for m3",
        30_000,
      );
      spawn("memory", { ...last, isJoining });
      await ready(...hosts);
    });
  }

  it("keeps the writes of a cluster that has grown again, if --force-new-cluster was left on a member that starts first", async () => {
    const [first, second] = hosts as [Host, Host];
    hosts = [first];
    spawn("memory", first);
    await ready(first);
    await first.process.stop();
    spawn("memory", { ...first, isForced: true });
    await ready(first);
    await grow(first, second);
    await put(second, "acked");
    await Promise.all(hosts.map((host) => host.process.kill()));
    spawn("memory", { ...first, isForced: true });
    await until(() => logOf(first).includes("ignoring --force-new-cluster"), "the flag is ignored", 20_000);
    spawn("memory", second);
    await ready(first, second);
    assert.deepEqual(await keysAt(second), ["acked"]);
  });

  for (const storage of ["memory", "rocksdb"]) {
    it(`loses no acknowledged write if one disk is lost during a power failure (${storage})`, async () => {
      const [away, stays, loses] = hosts as [Host, Host, Host];
      spawn(storage, ...hosts);
      await ready(...hosts);
      await away.process.stop();
      await put(stays, "acked1", "acked2");
      await Promise.all([stays.process.kill(), loses.process.kill()]);
      rmSync(loses.dataDir, { recursive: true });
      spawn(storage, away, loses);
      assert.match(await exitMessage(loses), /has already been bootstrapped.*metastore member replace/s);
      spawn(storage, stays);
      await ready(away, stays);
      assert.deepEqual(await keysAt(away), ["acked1", "acked2"]);
    });

    it(`rejects a member that is started on its old data after the cluster was created again (${storage})`, async () => {
      const [first, , old] = hosts as [Host, Host, Host];
      spawn(storage, ...hosts);
      await ready(...hosts);
      await put(first, "old1", "old2", "old3");
      await Promise.all(hosts.map((host) => host.process.stop()));
      for (const { dataDir } of hosts) renameSync(dataDir, `${dataDir}.old`);
      spawn(storage, ...hosts);
      await ready(...hosts);
      await put(first, "real1");
      await old.process.stop();
      spawn(storage, { ...old, dataDir: `${old.dataDir}.old` });
      assert.match(await exitMessage(old), /belongs to a different cluster.*To keep this member's data/s);
      spawn(storage, old);
      await ready(old);
      assert.deepEqual(await keysAt(old), ["real1"]);
    });

    it(`makes a wiped majority wait for the member with the data, which --force-new-cluster then recovers (${storage})`, async () => {
      const [first, second, old] = hosts as [Host, Host, Host];
      spawn(storage, ...hosts);
      await ready(...hosts);
      await put(old, "acked1", "acked2");
      await Promise.all(hosts.map((host) => host.process.kill()));
      for (const { dataDir } of [first, second]) rmSync(dataDir, { recursive: true });
      const countsBefore = [first, second].map((host) => countWaitsFor(host, "m3"));
      spawn(storage, first, second);
      await until(
        () => [first, second].every((host, i) => countWaitsFor(host, "m3") > countsBefore[i]! + 1),
        "both members repeat that they wait for m3",
        30_000,
      );
      spawn(storage, old);
      for (const host of [first, second])
        assert.match(await exitMessage(host), /has already been bootstrapped/);
      await old.process.stop();
      spawn(storage, { ...old, isForced: true });
      await ready(old);
      assert.deepEqual(await keysAt(old), ["acked1", "acked2"]);
    });
  }

  for (const startsTogether of [false, true]) {
    it(`rejects a member with data from an earlier restore if the others were restored again from the same backup (${startsTogether ? "all members start together" : "that member starts last"})`, async () => {
      const [first, second, old] = hosts as [Host, Host, Host];
      await saveAndStop();
      await Promise.all(hosts.map(restore));
      spawn("memory", ...hosts);
      await ready(...hosts);
      await put(first, "drill");
      await Promise.all(hosts.map((host) => host.process.stop()));
      await Promise.all([first, second].map(restore));
      if (startsTogether) spawn("memory", old, first, second);
      else spawn("memory", first, second);
      await ready(first, second);
      await put(first, "real");
      if (!startsTogether) spawn("memory", old);
      assert.match(
        await exitMessage(old),
        /belongs to a different cluster.*restore the backup that they used/s,
      );
      assert.deepEqual(await keysAt(second), ["base", "real"]);
    });
  }

  const countWaitingLines = (host: Host): number =>
    logOf(host).split("not serving: this member has no data").length - 1;

  async function wipeAndRestart(host: Host, token: string): Promise<void> {
    await host.process.stop();
    rmSync(host.dataDir, { recursive: true });
    spawn("memory", { ...host, token });
  }

  it("makes wiped members with a new --initial-cluster-token wait until all other members are wiped too", async () => {
    const [first, second, last] = hosts as [Host, Host, Host];
    spawn("memory", ...hosts);
    await ready(...hosts);
    await put(first, "old");
    for (const host of [first, second]) {
      await wipeAndRestart(host, "new-token");
      await until(() => countWaitingLines(host) > 0, "the member logs that it is waiting", 20_000);
    }
    // The two empty members would form a majority, and the only member with data is down.
    await last.process.stop();
    const countBefore = countWaitingLines(second);
    await until(
      () => countWaitingLines(second) > countBefore + 1,
      "the member repeats that it is waiting",
      20_000,
    );
    for (const { process } of [first, second]) {
      const client = new RawClient(process.endpoint);
      await assert.rejects(client.range("old", { timeoutMs: 500 }).finally(() => client.close()));
    }
    await wipeAndRestart(last, "new-token");
    await ready(...hosts);
    await put(last, "new");
    assert.deepEqual(await keysAt(first), ["new"]);
  });

  it("makes a wiped member with a mistyped cluster token wait, while the rest of the cluster keeps serving", async () => {
    const [mistaken, second] = hosts as [Host, Host];
    spawn("memory", ...hosts);
    await ready(...hosts);
    await wipeAndRestart(mistaken, "mistyped");
    await until(() => countWaitingLines(mistaken) > 0, "the member logs that it is waiting", 20_000);
    await put(second, "kept");
    await mistaken.process.stop();
    assert.doesNotMatch(logOf(mistaken), /\nError: /);
    const countBefore = countWaitingLines(mistaken);
    spawn("memory", { ...mistaken, token: "mistyped" });
    await until(() => countWaitingLines(mistaken) > countBefore, "the member is waiting again", 20_000);
    await mistaken.process.kill();
    spawn("memory", mistaken);
    assert.match(await exitMessage(mistaken), /has already been bootstrapped/);
    assert.deepEqual(await keysAt(second), ["kept"]);
  });

  it("rejects a member that has lost its disk in a cluster with a custom token", async () => {
    spawn("memory", ...hosts.map((host) => ({ ...host, token: "ours" })));
    await ready(...hosts);
    await wipeAndRestart(hosts[0]!, "ours");
    assert.match(await exitMessage(hosts[0]!), /has already been bootstrapped.*metastore member replace/s);
  });

  it("requires --initial-cluster-state=existing for an empty member whose peer was restored from a backup", async () => {
    const [restored, , empty] = hosts as [Host, Host, Host];
    await saveAndStop();
    for (const { dataDir } of hosts) rmSync(dataDir, { recursive: true });
    await restore(restored);
    spawn("memory", empty);
    await until(
      () => existsSync(join(empty.dataDir, "member")),
      "the member has created its data directory",
      20_000,
    );
    spawn("memory", restored);
    assert.match(await exitMessage(empty), /expects this member.*--initial-cluster-state=existing/s);
    spawn("memory", { ...empty, isJoining: true });
    await ready(restored, empty);
    assert.deepEqual(await keysAt(empty), ["base"]);
  });

  it("keeps a founding member that lost its disk from starting a new cluster if a peer is running when it first restarts", async () => {
    const [first, second] = hosts as [Host, Host];
    hosts = [first];
    spawn("memory", first);
    await ready(first);
    await put(first, "base");
    await grow(first, second);
    await first.process.stop();
    rmSync(first.dataDir, { recursive: true });
    const countServingLines = (): number => logOf(first).split("ready to serve").length;
    const alreadyBootstrapped = /has already been bootstrapped, and the data directory does not hold/;
    hosts = [first];
    spawn("memory", first);
    assert.match(await exitMessage(first), alreadyBootstrapped);
    const before = countServingLines();
    spawn("memory", first);
    assert.match(await exitMessage(first), alreadyBootstrapped);
    await second.process.kill();
    spawn("memory", first);
    assert.match(
      await exitMessage(first),
      alreadyBootstrapped,
      "the member must also exit after a power failure, while the other member is still down",
    );
    assert.equal(countServingLines(), before, "automatic restarts must not make the member serve");
    spawn("memory", { ...first, isForced: true });
    await ready(first);
    assert.deepEqual(
      await keysAt(first),
      [],
      "with --force-new-cluster, the member serves its own empty state",
    );
    hosts.push(second);
  });

  it("rejects a member that was wiped and then ran alone, when it tries to rejoin its old cluster", async () => {
    const [first, second] = hosts as [Host, Host];
    hosts = [first];
    spawn("memory", first);
    await ready(first);
    await grow(first, second);
    await put(first, ...Array.from({ length: 20 }, (_, i) => `acked${i}`));
    await Promise.all(hosts.map((host) => host.process.stop()));
    rmSync(first.dataDir, { recursive: true });
    hosts = [first];
    spawn("memory", first);
    await ready(first);
    await first.process.stop();
    hosts = [first, second];
    spawn("memory", first, second);
    assert.match(await exitMessage(first), /has already been bootstrapped/);
  });

  it("keeps a restored cluster serving when a member from an earlier restore of the same backup connects", async () => {
    const [first, second] = hosts as [Host, Host];
    await restoreAndGrow(first, second);
    await put(first, "drill1", "drill2", "drill3");
    await Promise.all(hosts.map((host) => host.process.stop()));
    hosts = [first];
    await restore(first);
    spawn("memory", first);
    await ready(first);
    hosts.push(second);
    spawn("memory", second);
    await until(
      () => /rejected a peer connection/.test(logOf(first)),
      "the member of the first restore is rejected",
      20_000,
    );
    await put(first, "real");
    assert.deepEqual(await keysAt(first), ["base", "real"]);
  });

  it("rejects a member that loses its disk after its cluster was restored from a backup and then enlarged", async () => {
    const [first, second] = hosts as [Host, Host];
    await restoreAndGrow(first, second);
    await first.process.kill();
    rmSync(first.dataDir, { recursive: true });
    spawn("memory", first);
    assert.match(await exitMessage(first), /has already been bootstrapped/);
  });

  it("rejects swapped data directories and names the member that each belongs to", async () => {
    const [, second, third] = hosts as [Host, Host, Host];
    spawn("memory", ...hosts);
    await ready(...hosts);
    await Promise.all([second.process.stop(), third.process.stop()]);
    renameSync(second.dataDir, join(folder, "x"));
    renameSync(third.dataDir, second.dataDir);
    renameSync(join(folder, "x"), third.dataDir);
    spawn("memory", second, third);
    assert.match(await exitMessage(second), /is the data directory of member m3 .* describe member m2 /);
    assert.match(await exitMessage(third), /is the data directory of member m2 .* describe member m3 /);
  });

  it("rejects a copied data directory while the original member is running at its registered URL", async () => {
    const [first] = hosts as [Host, Host, Host];
    spawn("memory", ...hosts);
    await ready(...hosts);
    await first.process.stop();
    const copy = await hostOf("m4");
    cpSync(first.dataDir, copy.dataDir, { recursive: true });
    spawn("memory", first);
    await ready(first);
    hosts.push(copy);
    spawn("memory", copy);
    assert.match(await exitMessage(copy), /member m1 .* is already running at http.*metastore member add/s);
  });

  it("makes a restarted member exit if another process is already running from a copy of its data directory", async () => {
    const [first, second] = hosts as [Host, Host, Host];
    spawn("memory", ...hosts);
    await ready(...hosts);
    await first.process.stop();
    const copy = await hostOf("m4");
    cpSync(first.dataDir, copy.dataDir, { recursive: true });
    hosts.push(copy);
    spawn("memory", copy);
    await ready(copy);
    await put(second, "acked");
    spawn("memory", first);
    assert.match(
      await exitMessage(first),
      /another process runs as this member.*Only one process may run as a member/s,
    );
    assert.deepEqual(await keysAt(copy), ["acked"]);
  });
});
