/** Runs `undo` against a real member after the hashes of earlier passwords have expired. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { decodeAuthRecords } from "../../../src/codec/index.ts";
import { toBytes } from "../../../src/lib/bytes.ts";
import { BackupReader } from "../../../src/server/backup/reader.ts";
import { until } from "../../support/harness/polling.ts";
import { fileOf } from "../../unit/server/backup/backup-fixture.ts";
import { cleanUp, metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

describe("The hashes of earlier passwords after the change log's retention", function () {
  this.timeout(120_000);
  let client: MetaStoreClient;
  let endpoint: string;
  let lostHashes: string[];

  const run = (line: string) => metastore([...line.split(" "), "--endpoints", endpoint, "--timeout", "1m"]);
  const keptIn = (records: object) => lostHashes.filter((hash) => JSON.stringify(records).includes(hash));

  before(async () => {
    const flags = ["--listen-peer-urls=http://127.0.0.1:0", "--bcrypt-cost=4", "--change-log-retention=2s"];
    ({ endpoint } = await startTestServer({ flags }));
    client = connect({ endpoints: endpoint, timeoutMs: 60_000 });
    const mistaken = connect({ endpoints: endpoint, timeoutMs: 60_000, note: "mistake" });
    const { auth } = client;
    for (const role of ["app", "other"]) await auth.roleAdd(role);
    for (const name of ["alice", "bob"]) await auth.userAdd(name, "first");
    await auth.userGrantRole("alice", "app");
    lostHashes = (await auth.records()).users.map(({ passwordHash }) => passwordHash);
    await mistaken.auth.userChangePassword("bob", "second");
    await mistaken.auth.userDelete("alice");
    await mistaken.auth.roleDelete("other");
    mistaken.destroy();
    await until(async () => keptIn(await auth.records()).length === 0, "the hashes have expired");
  });

  after(() => {
    client.destroy();
    cleanUp();
  });

  it("are in no later backup", async () => {
    const path = join(temporaryFolder(), "backup.snap");
    assert.equal((await run(`snapshot save ${path}`)).exitCode, 0);
    const bytes = readFileSync(path);
    const records = decodeAuthRecords(toBytes((await BackupReader.open(fileOf(bytes))).meta.auth));
    assert.equal(records.history?.changes.length, 8);
    assert.deepEqual([keptIn(records), lostHashes.filter((hash) => bytes.includes(hash))], [[], []]);
  });

  it("make undo skip their users, restore the rest, say what to do and exit with 8", async () => {
    const { users } = await client.auth.records();
    const { exitCode, stderr } = await run("undo --auth --since 2000-01-01 --note mistake --yes");
    assert.equal(exitCode, 8, stderr);
    assert.match(stderr, /skipped user\/alice: its earlier password has expired .*; user\/bob: its earlier/);
    assert.match(stderr, /user add .*alice && .*user grant .*alice app && .*user password .*bob/);
    assert.deepEqual((await client.auth.records()).users, users);
    assert.deepEqual(await client.auth.roleList(), ["app", "other"]);
  });

  it("leave a placeholder that no client can set as a password", async () => {
    const { history } = await client.auth.records();
    const { passwordHash } = history!.changes.find(({ userAfter }) => userAfter?.name === "bob")!.userAfter!;
    const rejection = { code: "INVALID_ARGUMENT", message: /has expired/ };
    await assert.rejects(client.auth.userChangeHash("bob", passwordHash), rejection);
    await assert.rejects(client.auth.userAddWithHash("alice", passwordHash), rejection);
  });
});
