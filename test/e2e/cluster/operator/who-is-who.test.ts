import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { freePorts, RawClient, repositoryRoot, ServerProcess } from "../../../support/harness/index.ts";
import { until } from "../harness/index.ts";

const program = [process.execPath, join(repositoryRoot, "bin", "run.js")];

/** One host of a cluster: a unit file that always says the same, a disk, and at most one process. */
interface Host {
  readonly name: string;
  readonly peerUrl: string;
  readonly process: ServerProcess;
  readonly dataDir: string;
  /** Added to a cluster that runs. */
  readonly isJoining?: boolean;
  /** Started with --force-new-cluster. */
  readonly isForced?: boolean;
  /** Its --initial-cluster-token. */
  readonly token?: string;
}

/** What operators do to the disks of three members: the scripts of the issue "By the book", each with its right end. */
describe("Members whose data is not what their flags say", function () {
  this.timeout(60_000);
  let folder: string;
  let hosts: Host[] = [];
  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), "metastore-who-"));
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
    const [port] = (await freePorts(1)) as [number];
    return { name, peerUrl: `http://127.0.0.1:${port}`, process, dataDir: join(folder, name, "data") };
  }

  const initialCluster = (): string => hosts.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");

  function spawn(storage: string, ...started: readonly Host[]): void {
    for (const { name, peerUrl, process, dataDir, isJoining, isForced, token } of started) {
      const clientUrl = `http://${process.endpoint}`;
      const flags = {
        ...{ name, "data-dir": dataDir, storage, "initial-cluster": initialCluster() },
        ...{ "listen-peer-urls": peerUrl, "initial-advertise-peer-urls": peerUrl },
        ...{ "listen-client-urls": clientUrl, "advertise-client-urls": clientUrl },
        "initial-cluster-state": isJoining === true ? "existing" : "new",
        ...(token !== undefined && { "initial-cluster-token": token }),
      };
      const given = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`);
      const force = isForced === true ? ["--force-new-cluster"] : [];
      process.setCommand([...program, "serve", ...given, ...force]);
      process.spawn();
    }
  }

  const logOf = ({ name }: Host): string => readFileSync(join(folder, name, "server.log"), "utf8");

  /** They serve, and have told the others their names. */
  async function ready(...started: readonly Host[]): Promise<void> {
    await Promise.all(started.map((host) => host.process.ready(30_000)));
    const isNamed = (host: Host): boolean => {
      const log = logOf(host);
      return (
        log.lastIndexOf("ready to serve client requests") > log.lastIndexOf("listening for peer connections")
      );
    };
    while (!started.every(isNamed)) await delay(20);
  }

  /** What it has said by the time that it has ended by itself. */
  async function lastWords(host: Host): Promise<string> {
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

  const metastore = (command: string, ...given: readonly string[]): Promise<unknown> => {
    const [node = "", ...script] = program;
    return promisify(execFile)(node, [...script, "snapshot", command, ...given]);
  };

  /** A backup with one key, of all members. */
  async function saveAndStop(): Promise<void> {
    const [first] = hosts as [Host];
    spawn("memory", ...hosts);
    await ready(...hosts);
    await put(first, "base");
    await metastore("save", join(folder, "backup.snap"), "--endpoints", first.process.endpoint);
    await Promise.all(hosts.map((host) => host.process.stop()));
  }

  /** From one member to two. */
  async function grow(first: Host, second: Host): Promise<void> {
    const added = [...program.slice(1), "member", "add", second.name, "--peer-urls", second.peerUrl];
    await promisify(execFile)(program[0]!, [...added, "--endpoints", first.process.endpoint]);
    hosts.push(second);
    spawn("memory", { ...second, isJoining: true });
    await ready(second);
  }

  /** One member of a backup, and one that was added after. */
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

  for (const storage of ["memory", "rocksdb"]) {
    it(`a lost disk and a power cut lose no acknowledged write (${storage})`, async () => {
      const [away, stays, loses] = hosts as [Host, Host, Host];
      spawn(storage, ...hosts);
      await ready(...hosts);
      await away.process.stop();
      await put(stays, "acked1", "acked2");
      await Promise.all([stays.process.kill(), loses.process.kill()]);
      rmSync(loses.dataDir, { recursive: true });
      spawn(storage, away, loses);
      assert.match(await lastWords(loses), /has already been bootstrapped.*metastore member replace/s);
      spawn(storage, stays);
      await ready(away, stays);
      assert.deepEqual(await keysAt(away), ["acked1", "acked2"]);
    });

    it(`a cluster begun anew does not hear the one old directory that was forgotten (${storage})`, async () => {
      const [first, second, old] = hosts as [Host, Host, Host];
      spawn(storage, ...hosts);
      await ready(...hosts);
      await put(first, "old1", "old2", "old3");
      await Promise.all(hosts.map((host) => host.process.stop()));
      for (const { dataDir } of [first, second]) rmSync(dataDir, { recursive: true });
      spawn(storage, first, second);
      await ready(first, second);
      await put(first, "real1");
      spawn(storage, old);
      assert.match(
        await lastWords(old),
        /belongs to a different cluster.*move this member's --data-dir aside/s,
      );
      renameSync(old.dataDir, `${old.dataDir}.old`);
      spawn(storage, old);
      await ready(old);
      assert.deepEqual(await keysAt(old), ["real1"]);
    });

    it(`the one member that has the data left goes on by force once those that began empty are stopped (${storage})`, async () => {
      const [first, second, old] = hosts as [Host, Host, Host];
      spawn(storage, ...hosts);
      await ready(...hosts);
      await put(first, "acked1", "acked2");
      await Promise.all(hosts.map((host) => host.process.kill()));
      for (const { dataDir } of [first, second]) rmSync(dataDir, { recursive: true });
      spawn(storage, first, second);
      await ready(first, second);
      spawn(storage, old);
      assert.match(await lastWords(old), /belongs to a different cluster.*To keep this member's data/s);
      await Promise.all([first, second].map((host) => host.process.stop()));
      spawn(storage, { ...old, isForced: true });
      await ready(old);
      assert.deepEqual(await keysAt(old), ["acked1", "acked2"]);
    });
  }

  for (const isAtOnce of [false, true]) {
    it(`a backup restored a second time does not hear the one directory of the first time (${isAtOnce ? "all start at once" : "it starts last"})`, async () => {
      const [first, second, old] = hosts as [Host, Host, Host];
      await saveAndStop();
      await Promise.all(hosts.map(restore));
      spawn("memory", ...hosts);
      await ready(...hosts);
      await put(first, "drill");
      await Promise.all(hosts.map((host) => host.process.stop()));
      await Promise.all([first, second].map(restore));
      if (isAtOnce) spawn("memory", old, first, second);
      else spawn("memory", first, second);
      await ready(first, second);
      await put(first, "real");
      if (!isAtOnce) spawn("memory", old);
      assert.match(
        await lastWords(old),
        /belongs to a different cluster.*restore the backup that they used/s,
      );
      assert.deepEqual(await keysAt(second), ["base", "real"]);
    });
  }

  const waitings = (host: Host): number =>
    logOf(host).split("not serving: this member has no data").length - 1;

  async function beginAnew(host: Host, token: string): Promise<void> {
    await host.process.stop();
    rmSync(host.dataDir, { recursive: true });
    spawn("memory", { ...host, token });
  }

  it("a cluster is begun anew with another token member after member, and not before the last old one is", async () => {
    const [first, second, last] = hosts as [Host, Host, Host];
    spawn("memory", ...hosts);
    await ready(...hosts);
    await put(first, "old");
    for (const host of [first, second]) {
      await beginAnew(host, "anew");
      await until("it says that it waits", 20_000, () => waitings(host) > 0);
    }
    // The two would be a majority, and the only one with data is away.
    await last.process.stop();
    const said = waitings(second);
    await until("it says so again and again", 20_000, () => waitings(second) > said + 1);
    for (const { process } of [first, second]) {
      const client = new RawClient(process.endpoint);
      await assert.rejects(client.range("old", { timeoutMs: 500 }).finally(() => client.close()));
    }
    await beginAnew(last, "anew");
    await ready(...hosts);
    await put(last, "new");
    assert.deepEqual(await keysAt(first), ["new"]);
  });

  it("who waits beside an old cluster disturbs nobody, can be stopped, and goes by its flags at the next start", async () => {
    const [mistaken, second] = hosts as [Host, Host];
    spawn("memory", ...hosts);
    await ready(...hosts);
    await beginAnew(mistaken, "mistyped");
    await until("it says that it waits", 20_000, () => waitings(mistaken) > 0);
    await put(second, "kept");
    await mistaken.process.stop();
    assert.doesNotMatch(logOf(mistaken), /\nError: /);
    const said = waitings(mistaken);
    spawn("memory", { ...mistaken, token: "mistyped" });
    await until("it waits again", 20_000, () => waitings(mistaken) > said);
    await mistaken.process.kill();
    spawn("memory", mistaken);
    assert.match(await lastWords(mistaken), /has already been bootstrapped/);
    assert.deepEqual(await keysAt(second), ["kept"]);
  });

  it("a member with a token of its own that has lost its disk ends as any other", async () => {
    spawn("memory", ...hosts.map((host) => ({ ...host, token: "ours" })));
    await ready(...hosts);
    await beginAnew(hosts[0]!, "ours");
    assert.match(await lastWords(hosts[0]!), /has already been bootstrapped.*metastore member replace/s);
  });

  it("an empty member that finds restored ones ends, and joins them with the flags that it is told", async () => {
    const [restored, , empty] = hosts as [Host, Host, Host];
    await saveAndStop();
    for (const { dataDir } of hosts) rmSync(dataDir, { recursive: true });
    await restore(restored);
    spawn("memory", empty);
    await until("it waits for the others", 20_000, () => existsSync(join(empty.dataDir, "member")));
    spawn("memory", restored);
    assert.match(await lastWords(empty), /expects this member.*--initial-cluster-state=existing/s);
    spawn("memory", { ...empty, isJoining: true });
    await ready(restored, empty);
    assert.deepEqual(await keysAt(empty), ["base"]);
  });

  it("the first member of a cluster that has grown does not go on alone when its disk is lost", async () => {
    const [first, second] = hosts as [Host, Host];
    hosts = [first];
    spawn("memory", first);
    await ready(first);
    await put(first, "base");
    await grow(first, second);
    await first.process.stop();
    rmSync(first.dataDir, { recursive: true });
    const servings = (): number => logOf(first).split("ready to serve").length;
    const refused = /has already been bootstrapped, and the data directory does not hold/;
    hosts = [first];
    spawn("memory", first);
    assert.match(await lastWords(first), refused);
    const before = servings();
    spawn("memory", first);
    assert.match(await lastWords(first), refused);
    await second.process.kill();
    spawn("memory", first);
    assert.match(await lastWords(first), refused, "after a power cut, before the other is back");
    assert.equal(servings(), before, "a service that starts it again does not make it serve");
    spawn("memory", { ...first, isForced: true });
    await ready(first);
    assert.deepEqual(await keysAt(first), [], "who says so keeps what it holds");
    hosts.push(second);
  });

  it("nor does it when it has served empty while the others were away, and its flags name them by then", async () => {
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
    assert.match(await lastWords(first), /has already been bootstrapped/);
  });

  it("a member that is restored a second time goes on beside one that was added after the first time", async () => {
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
    await until("the old one has come", 20_000, () => /rejected a peer connection/.test(logOf(first)));
    await put(first, "real");
    assert.deepEqual(await keysAt(first), ["base", "real"]);
  });

  it("a restored member whose disk is lost finds the members that were added, where its flags name them", async () => {
    const [first, second] = hosts as [Host, Host];
    await restoreAndGrow(first, second);
    await first.process.kill();
    rmSync(first.dataDir, { recursive: true });
    spawn("memory", first);
    assert.match(await lastWords(first), /has already been bootstrapped/);
  });

  it("swapped directories are refused with the name of the member whose they are", async () => {
    const [, second, third] = hosts as [Host, Host, Host];
    spawn("memory", ...hosts);
    await ready(...hosts);
    await Promise.all([second.process.stop(), third.process.stop()]);
    renameSync(second.dataDir, join(folder, "x"));
    renameSync(third.dataDir, second.dataDir);
    renameSync(join(folder, "x"), third.dataDir);
    spawn("memory", second, third);
    assert.match(await lastWords(second), /is the data directory of member m3 .* describe member m2 /);
    assert.match(await lastWords(third), /is the data directory of member m2 .* describe member m3 /);
  });

  it("a copied directory is refused while the member runs where the others know it to be", async () => {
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
    assert.match(await lastWords(copy), /member m1 .* is already running at http.*metastore member add/s);
  });

  it("a member whose copy has gone on while it was down is not heard, and ends", async () => {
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
      await lastWords(first),
      /another process runs as this member.*Only one process may run as a member/s,
    );
    assert.deepEqual(await keysAt(copy), ["acked"]);
  });
});
