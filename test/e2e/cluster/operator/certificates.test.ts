import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../../../src/client/index.ts";
import type { CertifiedKey } from "../../../../src/tls/index.ts";
import { freePorts } from "../../../support/harness/index.ts";
import { until } from "../../../support/harness/polling.ts";
import { certificate, createCa } from "../../../unit/tls/tls-fixture.ts";
import { OperatedMember } from "./operated-member.ts";

/** A client's trusted CAs, certificate and private key. */
interface Identity {
  readonly ca: Buffer;
  readonly cert: Buffer;
  readonly key: Buffer;
}

describe("Certificate rotation", function () {
  this.timeout(120_000);
  let folder: string;
  const members: OperatedMember[] = [];
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-operator-"));
  });
  afterEach(async () => {
    await Promise.all(members.splice(0).map((member) => member.close()));
    rmSync(folder, { recursive: true, force: true });
  });

  const file = (name: string): string => join(folder, name);
  const writeFile = (name: string, text: string): void => writeFileSync(file(name), text);
  const writeKeyPair = (name: string, { cert, key }: CertifiedKey): void => {
    writeFile(`${name}.pem`, cert);
    writeFile(`${name}.key`, key);
  };

  /**
   * Starts three members that require certificates from clients and peers. Returns their TLS client
   * endpoints.
   */
  async function startThree(ca: CertifiedKey): Promise<string[]> {
    writeFile("ca.pem", ca.cert);
    for (const name of ["m1", "m2", "m3"]) {
      writeKeyPair(name, await certificate(name, { issuer: ca }));
      members.push(await OperatedMember.prepare(folder, name));
    }
    const ports = await freePorts(3);
    const urlOf = ({ peerPort }: OperatedMember): string => `https://127.0.0.1:${peerPort}`;
    const cluster = members.map((member) => `${member.name}=${urlOf(member)}`).join(",");
    const start = (member: OperatedMember, i: number): Promise<void> => {
      const pair = { cert: file(`${member.name}.pem`), key: file(`${member.name}.key`), ca: file("ca.pem") };
      return member.start({
        // The test uses the plaintext port to check that the member is ready.
        "listen-client-urls": `${member.clientUrl},https://127.0.0.1:${ports[i]}`,
        "initial-cluster": cluster,
        "initial-advertise-peer-urls": urlOf(member),
        "cert-file": pair.cert,
        "key-file": pair.key,
        "trusted-ca-file": pair.ca,
        "peer-cert-file": pair.cert,
        "peer-key-file": pair.key,
        "peer-trusted-ca-file": pair.ca,
      });
    };
    await Promise.all(members.map(start));
    return ports.map((port) => `https://127.0.0.1:${port}`);
  }

  const waitForReloads = (times: number): Promise<unknown> =>
    until(
      async () => {
        // Each reload logs one line for the client certificates and one for the peer certificates.
        const lines = members.map((member) => member.countInLog("reloaded the TLS certificates"));
        return lines.every((count) => count >= 2 * times) || undefined;
      },
      `all members have reloaded their certificates ${times} times`,
      10_000,
    );

  it("replaces the CA and all certificates under load without a restart or a failed request", async () => {
    const [oldCa, newCa] = [await createCa("Old"), await createCa("New")];
    const endpoints = await startThree(oldCa);
    const identityOf = async (ca: CertifiedKey): Promise<Identity> => {
      const { cert, key } = await certificate("client", { issuer: ca });
      return { ca: readFileSync(file("ca.pem")), cert: Buffer.from(cert), key: Buffer.from(key) };
    };
    let identity = await identityOf(oldCa);
    const load = { isOver: false, written: 0, failures: [] as unknown[] };
    const write = async (reconnectsEachTime: boolean, name: string): Promise<void> => {
      let used = identity;
      let client = connect({ endpoints, tls: used });
      while (!load.isOver) {
        try {
          await client.kv.put(name, String(load.written), { timeoutMs: 4_000 });
          load.written++;
        } catch (error) {
          load.failures.push(error);
        }
        // A client that stayed connected with its old certificate would be disconnected in the last step.
        if (!reconnectsEachTime && used === identity) continue;
        client.destroy();
        used = identity;
        client = connect({ endpoints, tls: used });
      }
      client.destroy();
    };
    const writers = [false, false, true, true].map((reconnectsEachTime, i) =>
      write(reconnectsEachTime, `writer ${i}`),
    );

    writeFile("ca.pem", oldCa.cert + newCa.cert);
    await waitForReloads(1);
    identity = await identityOf(newCa);
    for (const { name } of members) writeKeyPair(name, await certificate(name, { issuer: newCa }));
    await waitForReloads(2);
    await sleep(500);
    writeFile("ca.pem", newCa.cert);
    await waitForReloads(3);
    identity = await identityOf(newCa);
    await sleep(1_000);
    load.isOver = true;
    await Promise.all(writers);

    assert.deepEqual(load.failures, []);
    assert.ok(load.written > 100, `only ${load.written} writes succeeded`);
    const late = connect({
      endpoints,
      tls: { ...(await identityOf(oldCa)), ca: identity.ca },
      maxRetryRounds: 1,
    });
    await assert.rejects(late.kv.put("late", "x", { timeoutMs: 3_000 }));
    late.destroy();
    // The two remaining members must form a quorum with only the new certificates.
    await members[0]!.stop();
    await members[1]!.put("two are left");
  });
});
