import assert from "node:assert/strict";
import { setImmediate as turnEnd } from "node:timers/promises";
import { TlsReloader } from "../../../../src/server/secrets/tls-reloader.ts";
import type { CertifiedKey } from "../../../../src/tls/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { certificate } from "../../tls/tls-fixture.ts";
import { RecordingLog } from "../peer/peer-fixture.ts";

describe("Certificates that are replaced while a member runs", () => {
  const rules = { isClientCertRequired: false };
  const files = {
    pair: { cert: { flag: "--cert-file", path: "/cert" }, key: { flag: "--key-file", path: "/key" } },
    ...{ diallingPair: undefined, ca: undefined, crl: undefined },
  };
  let fs: SimFs;
  let clock: SimClock;
  let log: RecordingLog;
  let tls: TlsReloader;

  const place = ({ cert, key }: Partial<CertifiedKey>): void => {
    if (cert !== undefined) fs.place("/cert", Buffer.from(cert));
    if (key !== undefined) fs.place("/key", Buffer.from(key));
  };
  async function seconds(count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      clock.advance(1_000);
      for (let turn = 0; turn < 50; turn++) {
        await turnEnd();
        clock.runDeferred();
      }
    }
  }
  const shown = (): string => String(tls.material.cert);

  beforeEach(async () => {
    [fs, clock, log] = [new SimFs({ seed: 1 }), new SimClock(), new RecordingLog()];
    place(await certificate("old"));
    tls = await TlsReloader.open({ files, rules, fs, clock, log });
    tls.watch();
  });
  afterEach(() => tls.close());

  it("are taken within two seconds, and the log says so once", async () => {
    const now = await certificate("new");
    place(now);
    await seconds(2);
    assert.equal(shown(), now.cert);
    await seconds(5);
    assert.deepEqual(
      log.lines.map(({ message }) => message),
      ["took new certificates for new connections"],
    );
  });

  it("stay as they are while only one of the two files is there, which the log says once", async () => {
    const before = shown();
    const now = await certificate("new");
    place({ cert: now.cert });
    await seconds(9);
    assert.equal(shown(), before);
    assert.equal(log.lines.length, 1);
    assert.match(String(log.lines[0]?.fields["error"]), /--key-file: \/key is not the key of \/cert/);
    place({ key: now.key });
    await seconds(2);
    assert.equal(shown(), now.cert);
  });

  it("make no noise where the second file comes a moment after the first", async () => {
    const now = await certificate("new");
    place({ cert: now.cert });
    await seconds(1);
    place({ key: now.key });
    await seconds(2);
    assert.equal(shown(), now.cert);
    assert.equal(log.lines.length, 1);
  });

  it("stay as they are where the files are gone", async () => {
    const before = shown();
    await fs.unlink("/cert");
    await seconds(5);
    assert.equal(shown(), before);
    assert.equal(log.lines.length, 1);
  });

  it("are asked for in the log once a day, in the last month of those that are there", async () => {
    const days = (count: number): number => clock.wallMs() + count * 86_400_000;
    const soon = { startWallMs: 0, endWallMs: days(31) };
    place(await certificate("ending", soon));
    await seconds(3);
    assert.equal(log.lines.length, 1);
    clock.moveBy(1.5 * 86_400_000);
    await seconds(5);
    assert.match(log.lines[1]?.message ?? "", /ends soon/);
    assert.equal(log.lines[1]?.fields["until"], new Date(soon.endWallMs).toISOString());
    assert.equal(log.lines.length, 2);
    clock.moveBy(86_400_000);
    await seconds(5);
    assert.equal(log.lines.length, 3);
  });

  it("are looked at no more after the end", async () => {
    const before = shown();
    tls.close();
    place(await certificate("new"));
    await seconds(5);
    assert.equal(shown(), before);
  });
});
