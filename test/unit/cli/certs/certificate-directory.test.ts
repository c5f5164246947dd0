import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { makeCertificates, parseOwner } from "../../../../src/cli/certs/certificate-directory.ts";
import { certificatesAt } from "../../../../src/cli/certs/certificate-info.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import { certificatesIn } from "../../../../src/tls/index.ts";

const refused = (message: RegExp) => (error: unknown) =>
  error instanceof UsageError && message.test(error.message);

describe("A directory of certificates", () => {
  let root: string;
  let folder: string;
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "metastore-certificates-"));
    folder = join(root, "new");
  });
  afterEach(() => rmSync(root, { recursive: true }));

  const make = (names: readonly string[], isOverwriting = false) =>
    makeCertificates(names.map(parseOwner), { folder, days: 10, isOverwriting });
  const read = (name: string): string => readFileSync(join(folder, name), "utf8");
  const isSignedBy = (name: string, ca: string): boolean =>
    new X509Certificate(read(name)).verify(new X509Certificate(ca).publicKey);

  it("has one certificate of each name, so that a name given twice is a mistake", async () => {
    await assert.rejects(make(["n1=10.0.0.1", "n2", "n1=10.0.0.2"]), refused(/^n1 is named twice$/));
  });

  it("has an authority, certificates that it has signed, and keys for their owner alone", async () => {
    const { made, authority } = await make(["n1=10.0.0.1,::1,n1.example", "admin"]);
    assert.deepEqual(
      readdirSync(folder),
      ["admin", "ca", "n1-peer", "n1", "peer-ca"].flatMap((name) => [`${name}.key`, `${name}.pem`]),
    );
    for (const name of ["admin", "ca", "n1"]) {
      assert.equal(statSync(join(folder, `${name}.key`)).mode & 0o777, 0o600);
      assert.ok(isSignedBy(`${name}.pem`, read("ca.pem")));
    }
    assert.equal(authority.isNew, true);
    const told = Object.fromEntries((await certificatesAt(folder)).map((facts) => [facts.name, facts]));
    assert.deepEqual(told["n1"]?.hosts, ["10.0.0.1", "0:0:0:0:0:0:0:1", "n1.example"]);
    assert.equal(Math.round((made[0]!.endsWallMs - Date.now()) / 86_400_000), 10);
  });

  it("signs peer certificates with a separate CA that signs no client certificate", async () => {
    await make(["n1=a", "admin"]);
    await make(["n2=b"]);
    for (const name of ["n1", "n2", "admin", "n1-peer", "n2-peer"]) {
      const signers = ["ca.pem", "peer-ca.pem"].filter((ca) => isSignedBy(`${name}.pem`, read(ca)));
      assert.deepEqual(signers, [name.endsWith("-peer") ? "peer-ca.pem" : "ca.pem"], name);
    }
    assert.equal(new X509Certificate(read("n1-peer.pem")).subject, "CN=n1");
  });

  it("rejects a client whose files would replace a member's peer certificate", async () => {
    await assert.rejects(make(["n1=a", "n1-peer"], true), refused(/^n1-peer is named twice$/));
  });

  it("is made where it can be, and otherwise another one is asked for", async () => {
    mkdirSync(folder);
    writeFileSync(join(folder, "file"), "");
    for (const dir of [join(folder, "file"), "", ...(process.platform === "linux" ? ["/proc/none"] : [])]) {
      const making = makeCertificates([parseOwner("n1")], { folder: dir, days: 10, isOverwriting: false });
      await assert.rejects(making, refused(/^cannot make the directory: E/), dir);
    }
  });

  it("has no key whose certificate could not be written: that authority could sign no more", async () => {
    mkdirSync(folder);
    writeFileSync(join(folder, `ca.pem.new-${process.pid}`), "in the way, as a full disk would be");
    await assert.rejects(make(["n1"]), /EEXIST/);
    assert.deepEqual(readdirSync(folder), []);
    await make(["n1"]);
    writeFileSync(join(folder, `n1.pem.new-${process.pid}`), "");
    const key = read("n1.key");
    await assert.rejects(make(["n1"], true), /EEXIST/);
    assert.equal(read("n1.key"), key);
  });

  it("keeps the key of a certificate that cannot be replaced", async () => {
    await make(["n1"]);
    const key = read("n1.key");
    // In the way, as a file that is mounted there alone would be.
    rmSync(join(folder, "n1.pem"));
    mkdirSync(join(folder, "n1.pem"));
    mkdirSync(join(folder, "n2.pem"));
    for (const name of ["n1", "n2"]) await assert.rejects(make([name], true), /EISDIR/);
    assert.equal(read("n1.key"), key);
    assert.deepEqual(readdirSync(folder), ["ca.key", "ca.pem", "n1.key", "n1.pem", "n2.pem"]);
  });

  it("keeps its authority, which signs what comes later", async () => {
    await make(["n1=a"]);
    const ca = read("ca.pem");
    assert.equal((await make(["n2=b"])).authority.isNew, false);
    assert.equal(read("ca.pem"), ca);
    assert.ok(isSignedBy("n2.pem", ca));
  });

  it("has nothing replaced, and nothing added, unless it is told", async () => {
    await make(["n1=a"]);
    const before = read("n1.pem");
    await assert.rejects(make(["n2=b", "n1=a"]), refused(/n1\.pem is there already/));
    assert.equal(readdirSync(folder).length, 8);
    await make(["n1=a"], true);
    assert.notEqual(read("n1.pem"), before);
    assert.equal(readdirSync(folder).length, 8);
  });

  it("has one authority, however many begin it at once: of two the key of one was lost", async () => {
    const made = await Promise.allSettled([make(["n1=a"]), make(["n2=b"]), make(["n3=c"])]);
    assert.equal(made.filter(({ status }) => status === "fulfilled").length, 1);
    for (const each of made)
      if (each.status === "rejected")
        assert.ok(refused(/meanwhile|is missing/)(each.reason), String(each.reason));
    const certs = readdirSync(folder).filter((name) => name.endsWith(".pem"));
    for (const name of certs)
      assert.ok(isSignedBy(name, read(name.includes("peer") ? "peer-ca.pem" : "ca.pem")), name);
    assert.equal(readdirSync(folder).length, 8);
  });

  it("keeps links to an authority that is away for now, and says that it cannot read a key", async () => {
    mkdirSync(folder);
    for (const name of ["ca.key", "ca.pem"]) symlinkSync(join(root, "away", name), join(folder, name));
    await assert.rejects(make(["n1=a"]), refused(/^the authority in .* cannot be read: ENOENT/));
    assert.deepEqual(readdirSync(folder), ["ca.key", "ca.pem"]);
    rmSync(folder, { recursive: true });
    await make(["n1=a"]);
    writeFileSync(join(folder, "ca.key"), "no key");
    await assert.rejects(make(["n2=a"]), refused(/^the authority in .*ca.key cannot be read: /));
  });

  it("signs by the authority whose key is there, while there are two", async () => {
    await make(["n1=a"]);
    const old = read("ca.pem");
    for (const name of ["ca.pem", "ca.key"]) copyFileSync(join(folder, name), join(root, name));
    for (const name of ["ca.pem", "ca.key"]) unlinkSync(join(folder, name));
    await make(["n2=b"]);
    const now = read("ca.pem");
    writeFileSync(join(folder, "ca.pem"), old + now);
    await make(["n3=c"]);
    assert.ok(isSignedBy("n3.pem", now));
    assert.equal(certificatesIn(read("ca.pem")).length, 2);
    writeFileSync(join(folder, "ca.pem"), old);
    await assert.rejects(make(["n4=d"]), refused(/ca\.key is not the key of .*ca\.pem/));
    unlinkSync(join(folder, "ca.key"));
    await assert.rejects(make(["n4=d"]), refused(/ca\.key is missing/));
  });

  it("takes names that can be those of files, and hosts without scheme and port", () => {
    assert.deepEqual(parseOwner("n1=a,10.0.0.1"), { name: "n1", hosts: ["a", "10.0.0.1"] });
    assert.deepEqual(parseOwner("admin"), { name: "admin", hosts: [] });
    for (const name of ["", "ca", "peer-ca", "../n1", "-n", "a/b=c"]) {
      assert.throws(() => parseOwner(name), refused(/cannot name a certificate/), name);
    }
    for (const host of ["https://a", "a:2379", "a b", "-a"]) {
      assert.throws(() => parseOwner(`n=${host}`), refused(/neither an address nor a host name/), host);
    }
  });
});
