import assert from "node:assert/strict";
import { existsSync, readFileSync, renameSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { NodeFs } from "../../../src/lib/fs/fs.ts";
import { backupOfStopped, dumpWal } from "../../../src/server/index.ts";
import { asUsageError } from "../../../src/server/server.ts";
import { usageError } from "./config/config-fixture.ts";
import { ServerFixture, tlsFile } from "./server-fixture.ts";

describe("A server that is set up like etcd", function () {
  this.timeout(60_000);
  let fixture: ServerFixture;

  beforeEach(() => {
    fixture = new ServerFixture();
  });

  afterEach(() => fixture.end());

  it("keeps its log in --wal-dir, where the offline tools find it", async () => {
    const fs = new NodeFs();
    const [data, wal, moved] = ["data", "wal", "moved"].map((name) => join(fixture.folder, name)) as [
      string,
      string,
      string,
    ];
    const server = await fixture.start({ "wal-dir": wal });
    await fixture.connect(server).kv.put("a", "only in the log");
    await server.close();
    const assertReadable = async (walDir?: string): Promise<void> => {
      assert.ok([...(await dumpWal(fs, data, walDir)).entries].some(({ kind }) => kind === "put"));
      const pieces: Buffer[] = [];
      for await (const piece of backupOfStopped(fs, data, fixture.folder, walDir))
        pieces.push(Buffer.from(piece));
      assert.ok(Buffer.concat(pieces).includes("only in the log"));
    };
    await assertReadable();
    renameSync(wal, moved);
    await assert.rejects(dumpWal(fs, data), usageError(/is missing/));
    await assert.rejects(backupOfStopped(fs, data, fixture.folder).next(), usageError(/is missing/));
    await assertReadable(moved);
    const again = await fixture.start({ "wal-dir": moved });
    assert.equal((await fixture.connect(again).get("a"))?.value.toString(), "only in the log");
    assert.deepEqual(
      fixture.logged().filter((message) => message.includes("unexpected file")),
      [],
    );
  });

  it("rejects an --initial-cluster without this member at the first start, but not at a restart", async () => {
    const flags = { "initial-cluster": "other=http://127.0.0.1:1" };
    await assert.rejects(fixture.start(flags), usageError(/couldn't find local name "default"/));
    assert.equal(existsSync(join(fixture.folder, "data")), false);
    await (await fixture.start()).close();
    await fixture.connect(await fixture.start(flags)).kv.put("a", "1");
  });

  it("serves health probes, but no keys, to a client certificate that names no user", async () => {
    const [cert, key] = [tlsFile("cert"), tlsFile("key")];
    const { addresses } = await fixture.start({
      "listen-client-urls": "https://127.0.0.1:0",
      "cert-file": cert,
      "key-file": key,
      "trusted-ca-file": cert,
      "client-cert-auth": true,
      "bcrypt-cost": 4,
    });
    const tls = { ca: readFileSync(cert), cert: readFileSync(cert), key: readFileSync(key) };
    const client = connect({ endpoints: addresses.client[0]!, tls });
    try {
      await client.auth.userAdd("root", "secret");
      await client.auth.userGrantRole("root", "root");
      await client.auth.enable();
      await client.maintenance.alarms();
      await client.maintenance.status();
      await client.cluster.memberList();
      await assert.rejects(client.get("health"), { etcdCode: "permissionDenied" });
      await assert.rejects(client.leases.grant(10), { etcdCode: "permissionDenied" });
    } finally {
      client.destroy();
    }
  });

  it('reports EACCES as "cannot listen" only if listening failed', () => {
    const denied = (syscall: string) =>
      Object.assign(new Error("permission denied"), { code: "EACCES", syscall });
    assert.ok(usageError(/^cannot listen/)(asUsageError(denied("listen"))));
    const opening = denied("open");
    assert.equal(asUsageError(opening), opening);
  });
});
