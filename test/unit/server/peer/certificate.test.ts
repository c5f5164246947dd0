import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { connect, type PeerCertificate } from "node:tls";
import { fileURLToPath } from "node:url";
import { isCertificateOf } from "../../../../src/server/peer/certificate.ts";
import type { TlsSource } from "../../../../src/tls/index.ts";
import { certificate } from "../../tls/tls-world.ts";
import { memberHeaders, PeerWorld, until } from "./peer-world.ts";

const pem = (name: string): Buffer =>
  readFileSync(fileURLToPath(new URL(`../../../suites/tls/${name}`, import.meta.url)));
/** Made out to localhost and 127.0.0.1. */
const cert = pem("localhost.cert.pem");
const key = pem("localhost.key.pem");
const mutual: TlsSource = { rules: { isClientCertRequired: true }, material: { cert, key, ca: cert } };

describe("The certificate of a member", () => {
  const madeOutTo = async (name: string, ...hosts: readonly string[]): Promise<PeerCertificate> =>
    new X509Certificate((await certificate(name, { hosts })).cert).toLegacyObject();

  it("is made out to its name, or to the host of one of its peer URLs", async () => {
    const owner = {
      name: "m1",
      peerUrls: [
        "no URL",
        "https://a.example:1",
        "https://b.a.example:1",
        "https://10.0.0.1:1",
        "https://[::1]:1",
      ],
    };
    for (const [name, ...hosts] of [
      ["m1", "b.example"],
      ["", "b.example", "a.example"],
      ["", "::1"],
      ["", "*.a.example"],
      ["", "10.0.0.1"],
      ["10.0.0.1", "b.example"],
    ] as const) {
      assert.ok(isCertificateOf(await madeOutTo(name, ...hosts), owner), `${name} ${hosts}`);
    }
    for (const [name, ...hosts] of [
      ["m2", "b.example"],
      ["", "10.0.0.2"],
      ["", "a.example.org"],
    ] as const) {
      assert.ok(!isCertificateOf(await madeOutTo(name, ...hosts), owner), `${name} ${hosts}`);
    }
    assert.ok(
      !isCertificateOf(await madeOutTo("", "b.example"), { name: "", peerUrls: [] }),
      "no name is no name",
    );
  });

  describe("where members must show one", () => {
    const world = new PeerWorld();
    afterEach(() => world.close());

    it("lets nobody speak for a member to whom it is not made out, unless any name is taken", async () => {
      const ask = async (peerUrl: string, isAnyNameTaken: boolean): Promise<string> => {
        const tls = { ...mutual, rules: { ...mutual.rules, isAnyNameTaken } };
        const member = await world.member(1n, { tls, listen: [{ host: "127.0.0.1", port: 0, isTls: true }] });
        member.network.setPeers([{ id: 2n, peerUrls: [peerUrl] }]);
        member.network.start(member.handler);
        const { port } = new URL(member.url);
        const socket = connect({ port: Number(port), host: "127.0.0.1", ca: cert, cert, key });
        let answer = "";
        socket.on("error", () => {});
        socket.on("data", (chunk) => (answer += chunk));
        socket.write(`POST /raft/call/x HTTP/1.1\r\nContent-Length: 0\r\n${memberHeaders(2n, 1n)}\r\n`);
        await until(() => answer.includes("\r\n\r\n"), "an answer");
        socket.destroy();
        return answer.split("\r\n", 1)[0] ?? "";
      };
      assert.equal(await ask("https://127.0.0.1:1", false), "HTTP/1.1 200 OK");
      assert.equal(await ask("https://other.invalid:1", false), "HTTP/1.1 403 Forbidden");
      assert.equal(await ask("https://other.invalid:1", true), "HTTP/1.1 200 OK");
    });
  });
});
