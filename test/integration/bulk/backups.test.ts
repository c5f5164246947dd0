/** Tests encrypted backups and `export --snapshot`, with the commands and the servers in the test process. */

import assert from "node:assert/strict";
import fs, { existsSync, mkdirSync, readdirSync, readFileSync, watch, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { mock } from "node:test";
import { gzipSync } from "node:zlib";
import { armor, Encrypter, Stanza } from "age-encryption";
import { exitCode } from "../../../src/cli/framework/errors/exit-codes.ts";
import { type MetaStoreClient, op, prefix } from "../../../src/client/index.ts";
import { startCluster, type TestCluster } from "../../../src/testing/index.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { until } from "../../support/harness/polling.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { type Ran, run } from "../grammar/in-process.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";

describe("Encrypted backups and export --snapshot", function () {
  this.timeout(60_000);
  let cluster: TestCluster;
  let client: MetaStoreClient;
  let folder: string;
  let recipient: string;
  let compacted: number;
  /** Runs a command line, in which @ stands for the test's folder. */
  const cli = (line: string): Promise<Ran> =>
    run(
      line
        .replaceAll("@", `${folder}/`)
        .replace("LIVE", `--timeout 1m --endpoints ${cluster.endpoints[0]}`)
        .split(" "),
    );
  const ok = async (line: string): Promise<string> => {
    const ran = await cli(line);
    assert.equal(ran.exitCode, 0, `${line}: ${ran.stderr}`);
    return ran.stdout;
  };
  const withoutSource = (text: string): string =>
    text.replace(/,"source":"\w+"|^ {2}"": .*|^# MetaStore source: .*/gm, "");

  before(async () => {
    folder = temporaryFolder();
    cluster = await startCluster({ members: 1 });
    client = cluster.connect({ timeoutMs: 60_000 });
    const { id } = await client.leases.grant(600);
    for (const key of ["ns/app/z", "ns/app/a", "ns/app/gone", "ns/apq", "other"])
      await client.put(key, "old");
    compacted = (await client.kv.put("ns/app/a", "a known value")).header.revision;
    await client.kv.compact(compacted);
    await client.kv.delete("ns/app/gone");
    await client.txn({
      then: [op.put("ns/app/z", Buffer.from([0xff, 0])), op.put("ns/app/lock", "", { lease: id })],
    });
    recipient = (await ok("archive keygen @key.txt")).trim();
    await ok("snapshot save @plain.snap LIVE");
    await ok(`snapshot save --encrypt-to ${recipient} @secret.age LIVE`);
    writeFileSync(
      join(folder, "config.yaml"),
      `contexts:\n  ns:\n    endpoints: ["${cluster.endpoints[0]}"]\n    namespace: ns/\n`,
      { mode: 0o600 },
    );
  });
  after(async () => {
    await cluster.close();
    cleanUp();
  });

  it("exports the same text as the server, in every format, at a past revision and in a namespace", async () => {
    for (const flags of [
      "--format jsonl",
      "ns/app/ --prefix",
      "--prefix ns/app/ --format yaml",
      "ns/ --prefix --format json",
      `ns/app/ --prefix --rev ${compacted} --format env`,
      "app/ --prefix --config @config.yaml --context ns",
    ]) {
      const live = await ok(`export ${flags} LIVE`);
      assert.equal(
        withoutSource(await ok(`export --snapshot @plain.snap ${flags}`)),
        withoutSource(live),
        flags,
      );
    }
  });

  it("exports nothing for a revision, a time or a prefix that the backup lacks", async () => {
    for (const [flags, code] of [
      [`--rev ${compacted - 1}`, exitCode.compacted],
      ["--rev 1000", exitCode.runtime],
      ["--at 1m", exitCode.usage],
      ["--prefix none/", exitCode.notFound],
    ] as const) {
      const { exitCode: actual, stdout } = await cli(`export --snapshot @plain.snap ${flags}`);
      assert.deepEqual([actual, stdout], [code, ""], flags);
    }
  });

  /** The commands that read the backup @FILE without a cluster. */
  const readersOf = (file: string): string[] => [
    `snapshot status @${file}`,
    `snapshot ls @${file}`,
    `export --snapshot @${file}`,
    `snapshot restore @${file} --data-dir @${file}.data`,
  ];

  /** Encrypts like the age command, which does not compress. */
  function encrypted(content: Uint8Array): Promise<Uint8Array> {
    const encrypter = new Encrypter();
    encrypter.addRecipient(recipient);
    return encrypter.encrypt(content);
  }

  it("reads a backup that was encrypted without compression", async () => {
    writeFileSync(join(folder, "raw.age"), await encrypted(readFileSync(join(folder, "plain.snap"))));
    for (const line of readersOf("raw.age")) {
      assert.match((await cli(line)).stderr, /raw.age is encrypted$/, line);
      await ok(`${line} --identity @key.txt`);
    }
    assert.equal(
      await ok("export --snapshot @raw.age --identity @key.txt"),
      await ok("export --snapshot @plain.snap"),
    );
  });

  it("names the form of encryption that it cannot read, with and without --identity", async () => {
    const plain = readFileSync(join(folder, "plain.snap"));
    const [withPassphrase, withSshKey] = [new Encrypter(), new Encrypter()];
    withPassphrase.setScryptWorkFactor(1);
    withPassphrase.setPassphrase("secret");
    withSshKey.addRecipient({
      wrapFileKey: () => [new Stanza(["ssh-ed25519", "tag", "share"], new Uint8Array(32))],
    });
    for (const [bytes, reason] of [
      [armor.encode(await encrypted(plain)), /form is in the ASCII armor of age/],
      [await withPassphrase.encrypt(plain), /form is encrypted with a passphrase/],
      [await withSshKey.encrypt(gzipSync(plain)), /form is encrypted to an SSH key/],
      [gzipSync(await encrypted(plain)), /form was compressed or encrypted again after its encryption/],
    ] as const) {
      writeFileSync(join(folder, "form"), bytes);
      const lines = [...readersOf("form"), "doctor --snapshot @form LIVE"];
      for (const line of lines.flatMap((each) => [each, `${each} --identity @key.txt`])) {
        const { exitCode: code, stderr } = await cli(line);
        assert.equal(code, exitCode.usage, `${line}: ${stderr}`);
        assert.match(stderr, reason, line);
      }
    }
  });

  it("prints nothing and creates nothing if the end of a backup is damaged", async () => {
    for (const [name, flags] of [
      ["plain.snap", ""],
      ["secret.age", " --identity @key.txt"],
    ]) {
      const bytes = readFileSync(join(folder, name!));
      bytes[bytes.length - 1]! ^= 1;
      writeFileSync(join(folder, "damaged"), bytes);
      for (const line of [
        "export --snapshot @damaged",
        "snapshot ls @damaged",
        "snapshot restore @damaged --data-dir @d",
      ]) {
        const { exitCode: code, stdout } = await cli(line + flags);
        assert.deepEqual(
          [code, stdout, existsSync(join(folder, "d"))],
          [exitCode.storageFailure, "", false],
          line,
        );
      }
    }
  });

  it("exports a database without a checksum only with --skip-hash-check", async () => {
    writeFileSync(join(folder, "db"), readFileSync(join(folder, "plain.snap")).subarray(0, -32));
    assert.match((await cli("export --snapshot @db")).hint!, /export with --skip-hash-check/);
    assert.equal(
      await ok("export --snapshot @db --skip-hash-check"),
      await ok("export --snapshot @plain.snap"),
    );
  });

  it("reads an encrypted backup with every command, but only with its key, and never a plain one in its place", async () => {
    await ok("archive keygen @wrong.txt");
    assert.ok(!readFileSync(join(folder, "secret.age")).includes("a known value"));
    for (const command of [
      "export --snapshot",
      "snapshot ls",
      "snapshot status",
      "snapshot restore --data-dir @restored",
    ]) {
      assert.match((await cli(`${command} @secret.age`)).stderr, /secret.age is encrypted/);
      assert.match((await cli(`${command} @secret.age --identity @wrong.txt`)).stderr, /the key is wrong/);
      assert.match((await cli(`${command} @plain.snap --identity @key.txt`)).stderr, /is not encrypted/);
      assert.match(
        await ok(`${command} @secret.age --identity @wrong.txt --identity @key.txt`),
        /ns\/app\/a|keys/,
      );
    }
  });

  it("writes no plain value to a temporary file while it exports an encrypted backup", async () => {
    // Only an export of more than 8 MiB needs a temporary file.
    for (let index = 0; index < 9; index++)
      await client.put(`large/${index}`, "a known value".padEnd(2 ** 20));
    await ok(`snapshot save --encrypt-to ${recipient} @large.age LIVE`);
    await client.delete(prefix("large/"));
    const write = mock.method(fs, "writeFileSync");
    syncBuiltinESMExports();
    try {
      assert.match(await ok("export --snapshot @large.age --identity @key.txt"), /a known value/);
    } finally {
      write.mock.restore();
      syncBuiltinESMExports();
    }
    const spilled = write.mock.calls.filter((call) => typeof call.arguments[0] === "number");
    assert.ok(spilled.length > 0);
    assert.doesNotMatch(spilled.map((call) => call.arguments[1]).join(), /a known value/);
  });

  it("requires a choice of encryption for S3", async () => {
    for (const target of ["s3://bucket/backup.snap", "--dir s3://bucket/backups"]) {
      const ran = await cli(`snapshot save ${target} LIVE`);
      assert.deepEqual([ran.exitCode, ran.stderr], [exitCode.usage, "no encryption was chosen"]);
    }
  });

  it("rotates encrypted backups without the key, together with plain ones, and keeps those of another cluster", async () => {
    mkdirSync(join(folder, "rotated"));
    writeFileSync(join(folder, "rotated", "metastore-000001-20260101T000000Z-c1-r1.snap.gz.age"), "");
    const save = "snapshot save --dir @rotated --keep 2 LIVE";
    for (let i = 0; i < 3; i++) await ok(`${save} --encrypt-to ${recipient}`);
    await ok(save);
    assert.match((await cli(`${save} --encrypt-to ${recipient}`)).stderr, /--keep does not remove .*000001/);
    const names = readdirSync(join(folder, "rotated")).map((name) =>
      name.replace(/^metastore-0+(\d)[^.]+/, "$1"),
    );
    assert.deepEqual(names, ["1.snap.gz.age", "2.snap.gz.age", "5.snap", "6.snap.gz.age"]);
  });

  it("lets import bring back deleted keys after a compaction, without leased keys or overwriting later changes", async () => {
    await client.kv.delete(prefix("ns/app/"));
    await client.kv.compact((await client.kv.put("ns/app/z", "later")).header.revision);
    const values = async () =>
      (await client.kv.range(prefix("ns/app/"))).kvs.map((kv) => `${kv.key}=${kv.value.toString("latin1")}`);
    for (const name of ["keys.jsonl", "keys.yaml"]) {
      await client.kv.delete("ns/app/a");
      await ok(`export --snapshot @plain.snap ns/app/ --prefix --file @${name}`);
      const ran = await cli(`import @${name} LIVE`);
      assert.equal(ran.exitCode, exitCode.conditionFailed);
      assert.match(ran.stderr + ran.hint, /changed after the backup.*--force/s);
      assert.deepEqual(await values(), ["ns/app/a=a known value", "ns/app/z=later"]);
    }
    await ok("import @keys.jsonl --force LIVE");
    assert.deepEqual(await values(), ["ns/app/a=a known value", "ns/app/z=\xff\0"]);
  });

  it("lets import overwrite or prune only with --force in a cluster whose revisions are unrelated to the backup", async () => {
    const other = await startCluster({ members: 1 });
    try {
      const target = other.connect({ timeoutMs: 60_000 });
      for (const key of ["ns/apq", "ns/apq-new"]) await target.put(key, "newer");
      for (let i = 0; i < 12; i++) await target.put("filler", "");
      const values = async () => (await target.kv.range(prefix("ns/"))).kvs.map((kv) => `${kv.value}`);
      const flags = `--prefix ns/apq --prune --yes --timeout 1m --endpoints ${other.endpoints[0]}`;
      for (const name of ["unrelated.jsonl", "unrelated.yaml"]) {
        await ok(`export --snapshot @plain.snap ns/apq --prefix --file @${name}`);
        const ran = await cli(`import @${name} ${flags}`);
        assert.deepEqual(
          [ran.exitCode, await values()],
          [exitCode.conditionFailed, ["newer", "newer"]],
          name,
        );
      }
      await ok(`import @unrelated.yaml ${flags} --force`);
      assert.deepEqual(await values(), ["old"]);
    } finally {
      await other.close();
    }
  });

  it("creates no temporary database in the destination of an encrypted backup of a stopped member", async function () {
    skipIf(this, rocksSkipReason);
    await ok("snapshot restore @plain.snap --data-dir @stopped --storage rocksdb");
    const destination = join(folder, "offsite");
    mkdirSync(destination);
    const names: string[] = [];
    const watcher = watch(destination, (_, name) => names.push(`${name}`));
    try {
      await ok(`snapshot save --data-dir @stopped --dir @offsite --encrypt-to ${recipient}`);
      await until(() => names.some((name) => name.endsWith(".age")), "the backup is reported", 60_000);
    } finally {
      watcher.close();
    }
    assert.deepEqual(
      names.filter((name) => name.includes("scratch")),
      [],
    );
  });
});
