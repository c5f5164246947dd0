/** Starts members that must fail, and compares all their files before and after the start. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import dns from "node:dns";
import * as fs from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fromUtf8 } from "../../../src/lib/bytes.ts";
import { SystemClock } from "../../../src/lib/clock.ts";
import { lastNonZero } from "../../../src/lib/fs/file-operations.ts";
import { NodeFs } from "../../../src/lib/fs/fs.ts";
import { type RunningServer, startServer } from "../../../src/server/index.ts";
import { rocksSkipReason } from "../../contract/rocks-module.ts";
import { freePorts } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { load } from "../../unit/server/config/config-fixture.ts";

type Flags = Record<string, string | number | boolean | undefined>;
type Engine = "memory" | "rocksdb";

/** One reason for which a start fails. */
interface Failure {
  /** The engine that the case is limited to, if any. */
  readonly engine?: Engine;
  readonly flags?: () => Flags;
  readonly damage?: () => void;
  readonly message: RegExp;
}

const REVISION = 11;

describe("A start that fails", function () {
  this.timeout(60_000);
  const root = fs.mkdtempSync(join(tmpdir(), "metastore-failed-start-"));
  const [live, intact] = [join(root, "live"), join(root, "intact")];
  const [member, walDir] = [join(live, "data", "member"), join(live, "wal")];
  const database = join(member, "db");
  const occupier = createServer();
  let ports: { taken: number; peer: number };

  const url = (port: number): string => `http://127.0.0.1:${port}`;
  const fileIn = (folder: string, name: RegExp): string =>
    join(
      folder,
      fs.readdirSync(folder).findLast((each) => name.test(each)) ?? assert.fail(`no ${name} in ${folder}`),
    );
  const edit = (path: string, change: (bytes: Buffer) => void): void => {
    const bytes = fs.readFileSync(path);
    change(bytes);
    fs.writeFileSync(path, bytes);
  };
  const flipBit = (path: string, at: number): void =>
    edit(path, (bytes) => {
      bytes[at < 0 ? bytes.length + at : at]! ^= 1;
    });
  /** Appends a record of a type on which RocksDB would loop forever to RocksDB's own log. */
  const corruptRocksLog = (): void => {
    // RocksDB loops only after a valid record. The records of a MANIFEST have the same format.
    const manifest = fs.readFileSync(fileIn(database, /^MANIFEST/));
    const validRecord = manifest.subarray(0, 7 + manifest.readUInt16LE(4));
    const header = Buffer.from([0x11, 0x22, 0x33, 0x44, 8, 0, 5]);
    fs.appendFileSync(
      fileIn(database, /^\d+\.log$/),
      Buffer.concat([validRecord, header, Buffer.alloc(21, "x")]),
    );
  };

  const failures: Record<string, Failure> = {
    "the client port is in use": {
      flags: () => ({ "listen-client-urls": url(ports.taken) }),
      message: /EADDRINUSE/,
    },
    "the peer port is in use": {
      flags: () => ({ "listen-peer-urls": url(ports.taken) }),
      message: /EADDRINUSE/,
    },
    "the peer port is in use, with a new audit log in the data directory": {
      engine: "memory",
      flags: () => ({
        "listen-peer-urls": url(ports.taken),
        "audit-log": join(live, "data", "logs", "audit"),
      }),
      message: /EADDRINUSE/,
    },
    "the metrics port is in use": {
      flags: () => ({ "listen-metrics-urls": url(ports.taken) }),
      message: /EADDRINUSE/,
    },
    "the port for keys is in use, with --force-new-cluster and --auto-tls": {
      flags: () => ({
        port: ports.taken,
        "force-new-cluster": true,
        "auto-tls": true,
        "listen-client-urls": "https://127.0.0.1:0",
      }),
      message: /EADDRINUSE/,
    },
    "the peer certificate is invalid, with --auto-tls": {
      flags: () => ({
        "auto-tls": true,
        "listen-client-urls": "https://127.0.0.1:0",
        "listen-peer-urls": `https://127.0.0.1:${ports.peer}`,
        "peer-cert-file": join(member, "metadata"),
        "peer-key-file": join(member, "metadata"),
      }),
      message: /--peer-cert-file/,
    },
    "the JWT key is invalid": {
      flags: () => ({ "auth-token": `jwt,sign-method=RS256,priv-key=${join(member, "metadata")}` }),
      message: /--auth-token=jwt/,
    },
    "the audit log cannot be opened": {
      flags: () => ({ "audit-log": member }),
      message: /cannot open the audit log/,
    },
    "--storage names the other engine": {
      engine: "rocksdb",
      flags: () => ({ storage: "memory" }),
      message: /was created with --storage rocksdb/,
    },
    "--wal-dir is missing": {
      flags: () => ({ "wal-dir": undefined }),
      message: /is in the separate directory/,
    },
    "--wal-dir names another directory": {
      flags: () => ({ "wal-dir": join(live, "other") }),
      message: /is missing or does not contain the log/,
    },
    "the flags describe another member": {
      flags: () => ({
        name: "other",
        "initial-advertise-peer-urls": url(1),
        "initial-cluster": `other=${url(1)}`,
      }),
      message: /but the flags describe/,
    },
    "the member has lost its data": {
      damage: () => fs.writeFileSync(join(member, "past-forgotten"), ""),
      message: /has already been bootstrapped/,
    },
    "the metadata is corrupt": {
      damage: () => flipBit(join(member, "metadata"), 30),
      message: /metadata.* is corrupt/,
    },
    "the log is corrupt": {
      damage: () => flipBit(fileIn(walDir, /\.wal$/), 20),
      message: /\.wal.*segment header/,
    },
    "the snapshot is corrupt": {
      engine: "memory",
      damage: () => flipBit(fileIn(join(member, "snap"), /\.snap$/), -40),
      message: /\.snap/,
    },
    "the snapshot is missing": {
      engine: "memory",
      damage: () => fs.rmSync(fileIn(join(member, "snap"), /\.snap$/)),
      message: /cannot read the snapshot/,
    },
    "CURRENT is missing": {
      engine: "rocksdb",
      damage: () => fs.rmSync(join(database, "CURRENT")),
      message: /its file CURRENT is missing/,
    },
    "MANIFEST is missing": {
      engine: "rocksdb",
      damage: () => fs.rmSync(fileIn(database, /^MANIFEST/)),
      message: /cannot open the database.*MANIFEST/,
    },
    "MANIFEST is cut short": {
      engine: "rocksdb",
      damage: () => fs.truncateSync(fileIn(database, /^MANIFEST/), 150),
      message: /the database in .* is incomplete/,
    },
    "MANIFEST is corrupt": {
      engine: "rocksdb",
      damage: () => flipBit(fileIn(database, /^MANIFEST/), 20),
      message: /cannot open the database.*MANIFEST/,
    },
    "a record in MANIFEST has a type on which RocksDB would loop forever": {
      engine: "rocksdb",
      damage: () =>
        edit(fileIn(database, /^MANIFEST/), (bytes) => {
          bytes[7 + bytes.readUInt16LE(4) + 6]! ^= 4;
        }),
      message: /MANIFEST-\d+ has a corrupt record at byte/,
    },
    "a table is missing": {
      engine: "rocksdb",
      damage: () => fs.rmSync(fileIn(database, /\.sst$/)),
      message: /cannot open the database.*\.sst/,
    },
    "a port is in use and RocksDB's own log is corrupt": {
      engine: "rocksdb",
      damage: corruptRocksLog,
      flags: () => ({ "listen-client-urls": url(ports.taken) }),
      message: /EADDRINUSE/,
    },
    "a table is corrupt": {
      engine: "rocksdb",
      damage: () => flipBit(fileIn(database, /\.sst$/), 20),
      message: /checksum mismatch.*\.sst/,
    },
    "the database is missing": {
      engine: "rocksdb",
      damage: () => fs.rmSync(database, { recursive: true }),
      message: /the database in .* is incomplete: it ends at log index 0/,
    },
  };

  function start(engine: Engine, changed: Flags = {}): Promise<RunningServer> {
    const flags = {
      name: "m1",
      storage: engine,
      "data-dir": join(live, "data"),
      "wal-dir": walDir,
      "snapshot-count": 5,
      "listen-client-urls": url(0),
      "listen-peer-urls": url(ports.peer),
      "initial-advertise-peer-urls": url(ports.peer),
      ...changed,
    };
    return startServer(load({ flags }), undefined, undefined, {
      clock: new SystemClock(),
      fs: new NodeFs(),
      logDestination: { write: () => {} },
      segmentBytes: 65_536,
      onPeerPorts: () => {},
    });
  }

  /** Creates a member with a snapshot and a learner, and adds the leftovers of a crash, which a start cleans up. */
  async function createMember(engine: Engine): Promise<void> {
    for (const folder of [live, intact]) fs.rmSync(folder, { recursive: true, force: true });
    const first = await start(engine);
    const request = {
      value: fromUtf8("v"),
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    };
    for (let i = 1; i < REVISION; i++)
      await first.node.proposer.propose({ kind: "put", request: { ...request, key: fromUtf8(`key${i}`) } });
    await first.node.members.add([url(1)], true);
    await first.close();
    // A member takes a snapshot of a short log only after it has replayed that log at its start.
    fs.rmSync(database, { recursive: true, force: true });
    await (await start(engine)).close();
    edit(fileIn(walDir, /\.wal$/), (bytes) => bytes.write("torn", lastNonZero(bytes, 0, bytes.length) + 600));
    const leftovers = [
      "metadata.tmp",
      "snap/0000000000000001-f000000000000000.snap.tmp",
      "../../wal/segment-0.tmp",
    ];
    for (const name of leftovers) fs.writeFileSync(join(member, name), "left by a crash");
    fs.cpSync(live, intact, { recursive: true });
  }

  function resetMember(): void {
    fs.rmSync(live, { recursive: true });
    fs.cpSync(intact, live, { recursive: true });
    fs.chmodSync(member, 0o755);
  }

  /** Returns the name and mode of everything in the member's directories, and the time and hash of each file. */
  function listing(): string[] {
    return (fs.readdirSync(live, { recursive: true }) as string[]).sort().map((name) => {
      const stat = fs.statSync(join(live, name));
      if (!stat.isFile()) return `${name} ${stat.mode}`;
      const hash = createHash("sha256").update(fs.readFileSync(join(live, name)));
      return `${name} ${stat.mode} ${stat.mtimeMs} ${hash.digest("hex")}`;
    });
  }

  async function assertRejectedUnchanged(
    engine: Engine,
    flags: Flags | undefined,
    message: RegExp,
  ): Promise<void> {
    const before = listing();
    await assert.rejects(async () => await (await start(engine, flags)).close(), { message });
    assert.deepEqual(listing(), before);
  }

  before(async () => {
    const [taken, peer] = (await freePorts(2)) as [number, number];
    ports = { taken, peer };
    await new Promise<void>((resolve) => occupier.listen(taken, "127.0.0.1", resolve));
  });
  after(() => {
    occupier.close();
    fs.rmSync(root, { recursive: true });
  });

  beforeEach(() => {
    fs.rmSync(live, { recursive: true, force: true });
    fs.mkdirSync(live);
  });

  it("creates nothing for a new member if a port is in use", async () => {
    await assertRejectedUnchanged("memory", { "listen-peer-urls": url(ports.taken) }, /EADDRINUSE/);
  });

  it("creates nothing if the peer port is in use on the IPv4 address of a name that Node resolves to IPv6", async () => {
    const { lookup } = dns;
    // Only Node's own listeners and connections read this property.
    dns.lookup = ((host: string, ...rest: [never]) =>
      lookup(host === "localhost" ? "::1" : host, ...rest)) as typeof lookup;
    try {
      const flags = { "listen-peer-urls": `http://localhost:${ports.taken}` };
      await assertRejectedUnchanged("memory", flags, /EADDRINUSE.*127\.0\.0\.1/);
    } finally {
      dns.lookup = lookup;
    }
  });

  it("rejects a Unix socket in a missing directory, unless the start creates that directory", async () => {
    const socketIn = (folder: string): Flags => ({
      "listen-client-urls": `unix://${join(live, folder, "c.sock")}`,
      "advertise-client-urls": url(1),
    });
    await assertRejectedUnchanged("memory", socketIn("data2"), /cannot listen.*c\.sock/);
    await (await start("memory", socketIn("data"))).close();
  });

  for (const engine of ["memory", "rocksdb"] as const) {
    describe(`with --storage ${engine}`, () => {
      before(async function () {
        skipIf(this, engine === "rocksdb" && rocksSkipReason);
        await createMember(engine);
      });
      beforeEach(resetMember);

      for (const [condition, failure] of Object.entries(failures)) {
        if ((failure.engine ?? engine) !== engine) continue;
        it(`changes no file and names the cause if ${condition}`, async () => {
          failure.damage?.();
          await assertRejectedUnchanged(engine, failure.flags?.(), failure.message);
        });
      }

      if (engine === "rocksdb") {
        it("succeeds with all data if RocksDB's own log is corrupt", async () => {
          corruptRocksLog();
          const server = await start(engine);
          assert.equal(server.node.kv.currentRevision, REVISION);
          await server.close();
        });

        it("names a missing table if RocksDB's own log is corrupt too", async () => {
          corruptRocksLog();
          fs.rmSync(fileIn(database, /\.sst$/));
          await assert.rejects(async () => await (await start(engine)).close(), { message: /\.sst/ });
        });
      }

      it("removes no member with --force-new-cluster if a generated certificate cannot be saved", async () => {
        fs.symlinkSync(join(root, "missing", "fixtures"), join(live, "data", "fixtures"));
        const flags = {
          "force-new-cluster": true,
          "auto-tls": true,
          "listen-client-urls": "https://127.0.0.1:0",
        };
        await assert.rejects(async () => await (await start(engine, flags)).close(), {
          message: /--auto-tls/,
        });
        const server = await start(engine);
        const memberCount = server.node.state.membership.list().length;
        await server.close();
        assert.equal(memberCount, 2);
      });

      it("succeeds with --force-new-cluster after the member has lost its data, and then without the flag", async () => {
        fs.writeFileSync(join(member, "past-forgotten"), "");
        await (await start(engine, { "force-new-cluster": true })).close();
        const server = await start(engine);
        assert.equal(server.node.state.timelines.records[0]?.forkRevision, REVISION);
        await server.close();
        assert.deepEqual(
          listing().filter((line) => line.includes(".tmp ")),
          [],
        );
      });
    });
  }
});
