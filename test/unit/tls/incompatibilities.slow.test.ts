import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect, createServer, type TLSSocket } from "node:tls";
import { certificateProblems, certificatesAt } from "../../../src/cli/certs/certificate-info.ts";
import { type CertifiedKey, connectTls, incompatibilitiesOf } from "../../../src/tls/index.ts";
import { admitConnection } from "../../../src/tls/verify-peer.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import { certificate, createCa, requireOpenssl } from "./tls-fixture.ts";

describe("A certificate that etcd accepts and OpenSSL rejects", () => {
  let folder: string;
  const openssl = (command: string): unknown =>
    execFileSync("openssl", command.split(" "), { cwd: folder, stdio: "pipe" });
  const read = (name: string): Buffer => readFileSync(join(folder, name));

  before(function () {
    folder = mkdtempSync(join(tmpdir(), "metastore-incompatible-"));
    requireOpenssl(this);
    for (const name of ["ca", "leaf"]) openssl(`ecparam -name prime256v1 -genkey -noout -out ${name}.key`);
    const createCaFile = "req -x509 -new -key ca.key -subj /CN=ca -days 2";
    openssl(`${createCaFile} -set_serial 200 -out ca.pem`);
    openssl(`${createCaFile} -set_serial 201 -out renewed.pem`);
    openssl(
      `${createCaFile} -addext subjectKeyIdentifier=ABCD -addext authorityKeyIdentifier=none -out other-id.pem`,
    );
  });
  after(() => rmSync(folder, { recursive: true }));

  function issue(extensions: string, name = "leaf"): CertifiedKey {
    writeFileSync(join(folder, "leaf.cnf"), `subjectAltName=IP:127.0.0.1\n${extensions}\n`);
    openssl(`req -new -key leaf.key -subj /CN=${name} -out leaf.csr`);
    openssl("x509 -req -in leaf.csr -CA ca.pem -CAkey ca.key -set_serial 2 -extfile leaf.cnf -out leaf.pem");
    return { cert: read("leaf.pem").toString(), key: read("leaf.key").toString() };
  }

  /** Returns the reason why a server that trusts `ca` rejects the client, or undefined if it accepts the client. */
  async function rejectionOf(client: CertifiedKey, ca: Buffer): Promise<string | undefined> {
    const server = createServer({
      ...(await certificate("server")),
      ca,
      requestCert: true,
      rejectUnauthorized: false,
    });
    const port = await listenOnLoopback(server);
    const dialled = connect({ ...client, port, host: "127.0.0.1", rejectUnauthorized: false }).on(
      "error",
      () => {},
    );
    const [socket] = (await once(server, "secureConnection")) as [TLSSocket];
    const reason = admitConnection(socket, { rules: {}, material: { ca } }, { ca });
    for (const each of [dialled, socket]) each.destroy();
    server.close();
    return reason;
  }

  const pinned = "authorityKeyIdentifier=keyid,issuer:always";
  const cases: [description: string, extensions: string, caFile: string, expected: RegExp, name?: string][] =
    [
      [
        "lacks digitalSignature",
        "keyUsage=keyEncipherment",
        "ca.pem",
        /keyUsage lacks digitalSignature.*reissue/,
      ],
      [
        "has only anyExtendedKeyUsage",
        "extendedKeyUsage=anyExtendedKeyUsage",
        "ca.pem",
        /reissue it with clientAuth/,
      ],
      ["has the Netscape type of a server", "nsCertType=server", "ca.pem", /reissue it without nsCertType/],
      [
        "names the serial number of a replaced CA certificate",
        pinned,
        "renewed.pem",
        /authorityKeyIdentifier.* C8,.* C9,/,
      ],
      [
        "names another key id than its CA",
        "authorityKeyIdentifier=keyid",
        "other-id.pem",
        /subjectKeyIdentifier is ABCD/,
      ],
      [
        "has its CA's subject",
        "authorityKeyIdentifier=none",
        "ca.pem",
        /reissue it with a different subject/,
        "ca",
      ],
    ];
  for (const [description, extensions, caFile, expected, name] of cases) {
    it(`is explained in the handshake error and by cert status if it ${description}`, async () => {
      assert.match(String(await rejectionOf(issue(extensions, name), read(caFile))), expected);
      const found = (
        await Promise.all(["leaf.pem", caFile].map((file) => certificatesAt(join(folder, file))))
      ).flat();
      const [ofLeaf, ofCa] = found.map((info) => certificateProblems(info, found));
      assert.match(String(ofLeaf), expected);
      assert.deepEqual(ofCa, []);
    });
  }

  it("is explained in the error of an outgoing connection", async () => {
    const server = createServer(issue("extendedKeyUsage=anyExtendedKeyUsage"));
    const material = { ...(await certificate("own")), ca: read("ca.pem") };
    const address = { host: "127.0.0.1", port: await listenOnLoopback(server) };
    const [error] = await once(
      connectTls({ rules: { isClientCertRequired: true }, material }, address),
      "error",
    );
    server.close();
    assert.match((error as Error).message, /"CN=leaf".*reissue it with serverAuth/);
  });

  it("is reported as untrusted if an unknown CA has signed it", async () => {
    const ca = Buffer.from((await createCa("ca")).cert);
    assert.doesNotMatch(String(await rejectionOf(issue("nsCertType=server"), ca)), /nsCertType|undefined/);
  });

  it("is not confused with a similar certificate that OpenSSL accepts", async () => {
    const usages = "keyUsage=digitalSignature\nextendedKeyUsage=anyExtendedKeyUsage,clientAuth,serverAuth";
    const leaf = issue(`${pinned}\n${usages}\nnsCertType=client,server`);
    assert.equal(await rejectionOf(leaf, read("ca.pem")), undefined);
    assert.deepEqual(
      incompatibilitiesOf(new X509Certificate(leaf.cert), [new X509Certificate(read("ca.pem"))]),
      [],
    );
  });
});
