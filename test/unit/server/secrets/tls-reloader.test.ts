import assert from "node:assert/strict";
import { setImmediate as nextIteration } from "node:timers/promises";
import { TlsReloader } from "../../../../src/server/secrets/tls-reloader.ts";
import { type CertifiedKey, generateRevocationList } from "../../../../src/tls/index.ts";
import { SimClock } from "../../../simulation/environment/clock.ts";
import { SimFs } from "../../../simulation/environment/disk.ts";
import { untilSucceeds } from "../../../support/harness/polling.ts";
import { certificate, createCa } from "../../tls/tls-fixture.ts";
import { RecordingLog } from "../peer/peer-fixture.ts";

describe("TlsReloader", () => {
  const rules = { isClientCertRequired: false };
  const files = {
    pair: { cert: { flag: "--cert-file", path: "/cert" }, key: { flag: "--key-file", path: "/key" } },
    diallingPair: undefined,
    ca: undefined,
    crl: undefined,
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
      for (let iteration = 0; iteration < 50; iteration++) {
        await nextIteration();
        clock.runDeferred();
      }
    }
  }
  const currentCert = (): string => String(tls.material.cert);

  beforeEach(async () => {
    [fs, clock, log] = [new SimFs({ seed: 1 }), new SimClock(), new RecordingLog()];
    place(await certificate("old"));
    tls = await TlsReloader.open({ files, rules, fs, clock, log });
    tls.watch();
  });
  afterEach(() => tls.close());

  it("loads a replaced certificate and key within two seconds, and logs the reload once", async () => {
    const now = await certificate("new");
    place(now);
    await seconds(2);
    assert.equal(currentCert(), now.cert);
    await seconds(5);
    assert.deepEqual(
      log.lines.map(({ message }) => message),
      ["reloaded the TLS certificates; new connections use them"],
    );
  });

  it("keeps the old certificate, and warns once, while only one of the two files has been replaced", async () => {
    const before = currentCert();
    const now = await certificate("new");
    place({ cert: now.cert });
    await seconds(9);
    assert.equal(currentCert(), before);
    assert.equal(log.lines.length, 1);
    assert.match(
      String(log.lines[0]?.fields["error"]),
      /--key-file: \/key does not match the certificate \/cert/,
    );
    place({ key: now.key });
    await seconds(2);
    assert.equal(currentCert(), now.cert);
  });

  it("does not warn if the key is replaced shortly after the certificate", async () => {
    const now = await certificate("new");
    place({ cert: now.cert });
    await seconds(1);
    place({ key: now.key });
    await seconds(2);
    assert.equal(currentCert(), now.cert);
    assert.equal(log.lines.length, 1);
  });

  it("keeps the old certificate if a file is deleted", async () => {
    const before = currentCert();
    await fs.unlink("/cert");
    await seconds(5);
    assert.equal(currentCert(), before);
    assert.equal(log.lines.length, 1);
  });

  it("warns once a day during the last 30 days before expiry", async () => {
    const days = (count: number): number => clock.wallMs() + count * 86_400_000;
    const soon = { startWallMs: 0, endWallMs: days(31) };
    place(await certificate("ending", soon));
    await seconds(3);
    assert.equal(log.lines.length, 1);
    clock.moveBy(1.5 * 86_400_000);
    await seconds(5);
    assert.match(log.lines[1]?.message ?? "", /expires soon/);
    assert.equal(log.lines[1]?.fields["until"], new Date(soon.endWallMs).toISOString());
    assert.equal(log.lines.length, 2);
    clock.moveBy(86_400_000);
    await seconds(5);
    assert.equal(log.lines.length, 3);
  });

  describe("with a CA file and a revocation list", () => {
    let ca: CertifiedKey;

    /** Lets time pass until `check` succeeds. The parser of the list is imported on demand, which takes real time. */
    const eventually = (check: () => void): Promise<void> => untilSucceeds(() => seconds(1).then(check));

    beforeEach(async () => {
      ca = await createCa("CA");
      fs.place("/ca", Buffer.from(ca.cert));
      fs.place("/crl", await generateRevocationList(ca, ["0A"]));
      const trust = {
        ca: { flag: "--trusted-ca-file", path: "/ca" },
        crl: { flag: "--client-crl-file", path: "/crl" },
      };
      tls.close();
      tls = await TlsReloader.open({ files: { ...files, ...trust }, rules, fs, clock, log });
      tls.watch();
    });

    it("reloads both while the certificate does not match its key, and keeps reporting that failure", async () => {
      place({ cert: (await certificate("new")).cert });
      await eventually(() => assert.deepEqual(tls.failedParts, new Set(["cert"])));
      const next = await createCa("next");
      fs.place("/ca", Buffer.from(next.cert));
      fs.place("/crl", await generateRevocationList(ca, ["0B"]));
      await eventually(() => assert.deepEqual(tls.material.revoked, new Set(["0B"])));
      assert.equal(String(tls.material.ca), next.cert);
      assert.deepEqual(tls.failedParts, new Set(["cert"]));
    });

    it("reloads the certificate while the list is corrupt, and reports the list until it is restored", async () => {
      const now = await certificate("new");
      place(now);
      fs.place("/crl", Buffer.from("corrupt"));
      await eventually(() => assert.equal(currentCert(), now.cert));
      assert.deepEqual(tls.material.revoked, new Set(["0A"]));
      assert.deepEqual(tls.failedParts, new Set(["crl"]));
      fs.place("/crl", await generateRevocationList(ca, ["0A"]));
      await eventually(() => assert.equal(tls.failedParts.size, 0));
    });
  });

  it("stops polling after close()", async () => {
    const before = currentCert();
    tls.close();
    place(await certificate("new"));
    await seconds(5);
    assert.equal(currentCert(), before);
  });
});
