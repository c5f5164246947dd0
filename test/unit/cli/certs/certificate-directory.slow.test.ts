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
import { makeCertificates } from "../../../../src/cli/certs/certificate-directory.ts";
import { certificatesAt } from "../../../../src/cli/certs/certificate-info.ts";
import { parseOwner } from "../../../../src/cli/framework/input/certificate-owner.ts";
import { UsageError } from "../../../../src/lib/errors.ts";
import { certificatesIn } from "../../../../src/tls/index.ts";

const usageError = (message: RegExp) => (error: unknown) =>
  error instanceof UsageError && message.test(error.message);

describe("Certificate creation", () => {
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

  it("rejects a name that is given twice", async () => {
    await assert.rejects(
      make(["n1=10.0.0.1", "n2", "n1=10.0.0.2"]),
      usageError(/^n1 is specified more than once$/),
    );
  });

  it("creates a CA, certificates signed by it, and keys that only their owner can read", async () => {
    const { certificates, ca } = await make(["n1=10.0.0.1,::1,n1.example", "admin"]);
    assert.deepEqual(
      readdirSync(folder),
      ["admin", "ca", "n1-peer", "n1", "peer-ca"]
        .flatMap((name) => [`${name}.key`, `${name}.pem`])
        .concat(".gitignore", "ca.crl", "ca.issued")
        .sort(),
    );
    for (const name of ["admin", "ca", "n1"]) {
      assert.equal(statSync(join(folder, `${name}.key`)).mode & 0o777, 0o600);
      assert.ok(isSignedBy(`${name}.pem`, read("ca.pem")));
    }
    assert.equal(ca.isNew, true);
    const byName = Object.fromEntries((await certificatesAt(folder)).map((info) => [info.name, info]));
    assert.deepEqual(byName["n1"]?.hosts, ["10.0.0.1", "0:0:0:0:0:0:0:1", "n1.example"]);
    assert.equal(Math.round((certificates[0]!.expiresWallMs - Date.now()) / 86_400_000), 10);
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

  it('rejects a client certificate named "n1-peer" if member n1\'s peer certificate needs the same file name', async () => {
    await assert.rejects(
      make(["n1=a", "n1-peer"], true),
      usageError(/^n1-peer is specified more than once$/),
    );
  });

  it("fails with a usage error if the directory cannot be created", async () => {
    mkdirSync(folder);
    writeFileSync(join(folder, "file"), "");
    for (const dir of [join(folder, "file"), "", ...(process.platform === "linux" ? ["/proc/none"] : [])]) {
      const making = makeCertificates([parseOwner("n1")], { folder: dir, days: 10, isOverwriting: false });
      await assert.rejects(making, usageError(/^cannot create the directory: E/), dir);
    }
  });

  it("writes no new key if its certificate cannot be written", async () => {
    mkdirSync(folder);
    writeFileSync(join(folder, `ca.pem.new-${process.pid}`), "blocks the write, as a full disk would");
    await assert.rejects(make(["n1"]), /EEXIST/);
    assert.deepEqual(readdirSync(folder), [".gitignore"]);
    await make(["n1"]);
    writeFileSync(join(folder, `n1.pem.new-${process.pid}`), "");
    const key = read("n1.key");
    await assert.rejects(make(["n1"], true), /EEXIST/);
    assert.equal(read("n1.key"), key);
  });

  it("restores the old key if the certificate cannot be replaced", async () => {
    await make(["n1"]);
    const key = read("n1.key");
    // A directory makes the rename fail, as a bind-mounted file would.
    rmSync(join(folder, "n1.pem"));
    mkdirSync(join(folder, "n1.pem"));
    mkdirSync(join(folder, "n2.pem"));
    for (const name of ["n1", "n2"]) await assert.rejects(make([name], true), /EISDIR/);
    assert.equal(read("n1.key"), key);
    assert.deepEqual(readdirSync(folder), [
      ".gitignore",
      "ca.crl",
      "ca.issued",
      "ca.key",
      "ca.pem",
      "n1.key",
      "n1.pem",
      "n2.pem",
    ]);
  });

  it("allows server authentication only in the certificates of members", async () => {
    await make(["n1=a", "admin"]);
    const [server, client] = ["1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2"];
    assert.deepEqual(
      ["admin", "n1", "n1-peer"].map((name) => new X509Certificate(read(`${name}.pem`)).keyUsage),
      [[client], [server, client], [server, client]],
    );
  });

  it("adds the private keys to an existing .gitignore once, and keeps its lines", async () => {
    mkdirSync(folder);
    writeFileSync(join(folder, ".gitignore"), "node_modules");
    await make(["n1=a"]);
    await make(["admin"]);
    const patterns = read(".gitignore").match(/^[^#\n].*/gm);
    assert.deepEqual(patterns, ["node_modules", "/*.key", "/*.p12"]);
  });

  it("reuses an existing CA to sign later certificates", async () => {
    await make(["n1=a"]);
    const ca = read("ca.pem");
    assert.equal((await make(["n2=b"])).ca.isNew, false);
    assert.equal(read("ca.pem"), ca);
    assert.ok(isSignedBy("n2.pem", ca));
  });

  it("writes nothing if a file already exists, unless overwriting is enabled", async () => {
    await make(["n1=a"]);
    const before = read("n1.pem");
    await assert.rejects(make(["n2=b", "n1=a"]), usageError(/n1\.pem already exists/));
    assert.equal(readdirSync(folder).length, 11);
    await make(["n1=a"], true);
    assert.notEqual(read("n1.pem"), before);
    assert.equal(readdirSync(folder).length, 11);
  });

  it("lets only one of several concurrent runs create the CA", async () => {
    const made = await Promise.allSettled([make(["n1=a"]), make(["n2=b"]), make(["n3=c"])]);
    assert.equal(made.filter(({ status }) => status === "fulfilled").length, 1);
    for (const each of made)
      if (each.status === "rejected")
        assert.ok(usageError(/created by another process|is missing/)(each.reason), String(each.reason));
    const certs = readdirSync(folder).filter((name) => name.endsWith(".pem"));
    for (const name of certs)
      assert.ok(isSignedBy(name, read(name.includes("peer") ? "peer-ca.pem" : "ca.pem")), name);
    assert.equal(readdirSync(folder).length, 11);
  });

  it("fails instead of creating a new CA if the existing CA files cannot be read", async () => {
    mkdirSync(folder);
    for (const name of ["ca.key", "ca.pem"]) symlinkSync(join(root, "away", name), join(folder, name));
    await assert.rejects(make(["n1=a"]), usageError(/^cannot read the CA from .*: ENOENT/));
    assert.deepEqual(readdirSync(folder), ["ca.key", "ca.pem"]);
    rmSync(folder, { recursive: true });
    await make(["n1=a"]);
    writeFileSync(join(folder, "ca.key"), "no key");
    await assert.rejects(make(["n2=a"]), usageError(/^cannot read the CA from .*ca.key: /));
  });

  it("signs with the CA certificate that matches the key if ca.pem contains two", async () => {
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
    await assert.rejects(make(["n4=d"]), usageError(/ca\.key does not match the certificate .*ca\.pem/));
    unlinkSync(join(folder, "ca.key"));
    await assert.rejects(make(["n4=d"]), usageError(/ca\.key is missing/));
  });

  it("accepts only names that are valid file names, and hosts without a scheme or port", () => {
    assert.deepEqual(parseOwner("n1=a,10.0.0.1"), { name: "n1", hosts: ["a", "10.0.0.1"] });
    assert.deepEqual(parseOwner("admin"), { name: "admin", hosts: [] });
    for (const name of ["", "ca", "peer-ca", "../n1", "-n", "a/b=c"]) {
      assert.throws(() => parseOwner(name), usageError(/invalid certificate name/), name);
    }
    for (const host of ["https://a", "a:2379", "a b", "-a"]) {
      assert.throws(() => parseOwner(`n=${host}`), usageError(/not a valid IP address or host name/), host);
    }
  });
});
