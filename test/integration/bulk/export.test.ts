/** Tests what `export` writes for programs to read, its patterns, and how it replaces a file. */

import assert from "node:assert/strict";
import * as fs from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import type { EntrySink } from "../../../src/cli/transfer/formats/entry.ts";
import type { PlacedFilter } from "../../../src/cli/transfer/formats/placed-filter.ts";
import { readDirectory, readEntries, textFormats } from "../../../src/cli/transfer/index.ts";
import { allKeys, connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { cleanUp, shell, startTestServer, temporaryFolder } from "../support/cli-process.ts";

describe("metastore export", function () {
  this.timeout(120_000);
  let endpoint: string;
  let client: MetaStoreClient;
  let folder: string;

  before(async () => {
    ({ endpoint } = await startTestServer());
    client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
  });
  beforeEach(async () => {
    folder = temporaryFolder();
    await client.delete(allKeys);
    await client.put("app/db/host", "db1");
    await client.put("app/motd", "it's  late\n");
  });
  after(() => {
    client.destroy();
    cleanUp();
  });

  /** Returns stdout, or stderr if the script is to fail. */
  async function run(script: string, expectedCode = 0): Promise<string> {
    const env = { METASTORE_ENDPOINTS: endpoint, METASTORE_TIMEOUT: "1m" };
    const { exitCode, stdout, stderr } = await shell(`cd ${folder}; ${script}`, env);
    assert.equal(exitCode, expectedCode, stderr);
    return expectedCode === 0 ? stdout.toString() : stderr;
  }

  it("writes only the keys without a lease and their values with --plain", async () => {
    await client.put("app/leader", "n1", { lease: (await client.leases.grant(600)).id });
    const plain = (format: string) => run(`metastore export app/ --plain --format ${format}`);
    const mapping = { "app/db/host": "db1", "app/motd": "it's  late\n" };
    assert.deepEqual(JSON.parse(await plain("json")), mapping);
    const yaml = await plain("yaml");
    assert.deepEqual([parse(yaml), yaml.includes("#")], [mapping, false]);
    assert.equal(await plain("env"), `DB_HOST=db1\nMOTD="it's  late\n"\n`);
    assert.equal(await plain("properties"), "db/host=db1\nmotd=it's  late\\n\n");
    assert.equal(
      await plain("jsonl"),
      `{"key":"app/db/host","value":"db1"}\n{"key":"app/motd","value":"it's  late\\n"}\n`,
    );
    await run("metastore export app/ --plain --dir out");
    assert.deepEqual(fs.readdirSync(join(folder, "out")), ["db", "motd"]);
  });

  it("suggests --plain for a key that is no name of a variable", async () => {
    assert.match(await run("metastore export app/ --format env", 1), /"app\/db\/host".*\n.*--plain/);
  });

  it("rejects with --plain the variables that run rejects or that a shell sets itself, and keeps the file", async () => {
    for (const key of ["app/path", "app/db-host", "app/uid"]) {
      await client.put(key, "1000");
      assert.ok((await run("echo A=1 >app.env; metastore export app/ --plain -f app.env", 1)).includes(key));
      assert.equal(fs.readFileSync(join(folder, "app.env"), "utf8"), "A=1\n");
      await client.delete(key);
    }
    assert.match(await run("metastore export app --plain --format env", 2), /does not end with a slash/);
  });

  for (const format of [...textFormats, "dir"] as const) {
    it(`writes only the selected keys, and records the patterns, in the format ${format}`, async () => {
      for (const name of ["HOST", "PASSWORD"]) await client.put(`app/DB_${name}`, "x");
      const destination = format === "dir" ? "--dir out" : `--format ${format} --file out`;
      await run(`metastore export app/ --match 'app/DB*' --match 'é*' --exclude '*PASSWORD' ${destination}`);
      const entries: Parameters<EntrySink["add"]>[0][] = [];
      const add = entries.push.bind(entries);
      const filters: PlacedFilter[] = [];
      const addFilter = filters.push.bind(filters);
      const sink: EntrySink = { prefix: Buffer.from("app/"), isPartial: false, warnings: [], add, addFilter };
      const path = join(folder, "out");
      await (format === "dir"
        ? readDirectory(path, sink)
        : readEntries(fs.createReadStream(path), format, sink));
      const { prefix, match, exclude } = (entries[0]?.filter ?? sink.source?.filter ?? filters[0])!;
      assert.deepEqual(
        entries.map(({ key }) => [String(key), { prefix, match, exclude }]),
        [["app/DB_HOST", { prefix: "app/", match: ["app/DB*", "\xc3\xa9*"], exclude: ["*PASSWORD"] }]],
      );
    });
  }

  it("exports the keys of several patterns without a prefix, and exits with 3 if the patterns select none", async () => {
    await client.put("b", "1");
    await client.put("c", "2");
    const exported = await run("metastore export --match 'c*' --match '*host' --plain --format json");
    assert.deepEqual(JSON.parse(exported), { "app/db/host": "db1", c: "2" });
    const apart = await run("metastore export --match 'c*' --match 'app/d*' --plain --format json");
    assert.equal(apart, exported);
    assert.match(await run("metastore export app/ --match motd", 3), /must match the whole key/);
  });

  it("leaves out only an erased value, exits with 6, and marks the export so that --prune rejects it", async () => {
    await client.put("s/A", "1");
    await client.put("s/PASSWORD", "leaked");
    const { revision } = (await client.kv.put("s/Z", "2")).header;
    await client.put("s/PASSWORD", "rotated");
    await run("metastore compact now --forget --match s/PASSWORD --yes");
    const past = `metastore export s/ --rev ${revision}`;
    for (const format of textFormats) {
      assert.match(await run(`${past} --file out.${format}`, 6), /erased: "s\/PASSWORD"/);
      assert.match(await run(`metastore import out.${format} --prefix s/ --prune --yes`, 2), /incomplete/);
      assert.match(await run(`metastore import out.${format} --prefix s/ --partial`), /2 unchanged/);
    }
    await run(`${past} --dir out`, 6);
    assert.deepEqual(fs.readdirSync(join(folder, "out")), ["%incomplete", "%source", "A", "Z"]);
    assert.match(await run(`${past} --plain --file plain.env`, 6), /"s\/PASSWORD"/);
    assert.ok(!fs.existsSync(join(folder, "plain.env")));
    assert.equal(await run(`${past} --plain --format env --exclude s/PASSWORD`), "A=1\nZ=2\n");
  });

  it("leaves a file untouched until its bytes change, and then keeps its mode", async () => {
    const path = join(folder, "app.env");
    const render = () => run("metastore export app/ --plain --file app.env");
    await render();
    assert.equal(fs.statSync(path).mode & 0o777, 0o600);
    fs.chmodSync(path, 0o644);
    fs.utimesSync(path, 1, 1);
    await client.put("heartbeat", "1");
    await render();
    assert.equal(fs.statSync(path).mtimeMs, 1_000);
    await client.put("app/db/host", "db2");
    await render();
    assert.match(fs.readFileSync(path, "utf8"), /DB_HOST=db2/);
    assert.ok(fs.statSync(path).mtimeMs > 1_000);
    assert.deepEqual([fs.statSync(path).mode & 0o777, fs.readdirSync(folder)], [0o644, ["app.env"]]);
  });

  it("takes a name such as .env.production for the env format, unless its extension is another format", async () => {
    const render = (name: string) => run(`metastore export app/db/ --plain --file ${name} && cat ${name}`);
    assert.equal(await render(".env.production"), "HOST=db1\n");
    assert.deepEqual(JSON.parse(await render(".env.json")), { "app/db/host": "db1" });
  });

  it("names the directory if only the file is writable", async () => {
    // Root ignores the mode of a directory unless it gives up that capability.
    const asUser = process.getuid?.() === 0 ? "setpriv --bounding-set=-dac_override" : "";
    const command = `export -f metastore; ${asUser} bash -c 'metastore export app/ --plain --file etc/app.env'`;
    const stderr = await run(`mkdir etc; echo A=1 >etc/app.env; chmod 555 etc; ${command}`, 1);
    fs.chmodSync(join(folder, "etc"), 0o700);
    assert.match(stderr, /cannot write etc\/app.env: the directory etc is not writable.*\n.*redirect stdout/);
  });

  it("keeps the owner and the group of a file", async function () {
    skipIf(this, process.getuid?.() !== 0 && "only root can give a file to another user");
    await run("echo A=1 >app.env; chown 1234:5678 app.env; metastore export app/ --plain --file app.env");
    const { uid, gid } = fs.statSync(join(folder, "app.env"));
    assert.deepEqual([uid, gid], [1234, 5678]);
  });

  it("writes through a symbolic link, also if its destination does not exist yet", async () => {
    await run("mkdir real; ln -s real/app.env link.env; metastore export app/ --plain --file link.env");
    await client.put("app/db/host", "db2");
    await run("metastore export app/ --plain --file link.env");
    assert.ok(fs.lstatSync(join(folder, "link.env")).isSymbolicLink());
    assert.match(fs.readFileSync(join(folder, "real/app.env"), "utf8"), /DB_HOST=db2/);
  });
});
