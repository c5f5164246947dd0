import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../../../src/client/index.ts";
import type { CertifiedKey } from "../../../../src/tls/index.ts";
import { freePorts } from "../../../support/harness/index.ts";
import { certificate, createCa } from "../../../unit/tls/tls-fixture.ts";
import { until } from "../harness/index.ts";
import { OperatedMember } from "./operated-member.ts";

/** What a client trusts and shows. */
interface Identity {
  readonly ca: Buffer;
  readonly cert: Buffer;
  readonly key: Buffer;
}

describe("the certificates of members, as operators replace them", function () {
  this.timeout(120_000);
  let folder: string;
  const members: OperatedMember[] = [];
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-operator-"));
  });
  afterEach(async () => {
    await Promise.all(members.splice(0).map((member) => member.end()));
    rmSync(folder, { recursive: true, force: true });
  });

  const file = (name: string): string => join(folder, name);
  const place = (name: string, text: string): void => writeFileSync(file(name), text);
  const placePair = (name: string, { cert, key }: CertifiedKey): void => {
    place(`${name}.pem`, cert);
    place(`${name}.key`, key);
  };

  /** Three members that ask clients and each other for certificates; their endpoints for clients. */
  async function three(ca: CertifiedKey): Promise<string[]> {
    place("ca.pem", ca.cert);
    for (const name of ["m1", "m2", "m3"]) {
      placePair(name, await certificate(name, { issuer: ca }));
      members.push(await OperatedMember.prepare(folder, name));
    }
    const ports = await freePorts(3);
    const urlOf = ({ peerPort }: OperatedMember): string => `https://127.0.0.1:${peerPort}`;
    const cluster = members.map((member) => `${member.name}=${urlOf(member)}`).join(",");
    const start = (member: OperatedMember, i: number): Promise<void> => {
      const pair = { cert: file(`${member.name}.pem`), key: file(`${member.name}.key`), ca: file("ca.pem") };
      return member.start({
        // The plain port is for the test, which asks there whether the member is ready.
        "listen-client-urls": `${member.clientUrl},https://127.0.0.1:${ports[i]}`,
        ...{ "initial-cluster": cluster, "initial-advertise-peer-urls": urlOf(member) },
        ...{ "cert-file": pair.cert, "key-file": pair.key, "trusted-ca-file": pair.ca },
        ...{ "peer-cert-file": pair.cert, "peer-key-file": pair.key, "peer-trusted-ca-file": pair.ca },
      });
    };
    await Promise.all(members.map(start));
    return ports.map((port) => `https://127.0.0.1:${port}`);
  }

  const taken = (times: number): Promise<unknown> =>
    until(`all members have taken new certificates ${times} times`, 10_000, async () => {
      // One line for the side of clients, one for that of members.
      const lines = members.map((member) => member.logged("reloaded the TLS certificates"));
      return lines.every((count) => count >= 2 * times) || undefined;
    });

  it("a new authority and new certificates come under load, without a restart and without a failed request", async () => {
    const [old, now] = [await createCa("Old"), await createCa("New")];
    const endpoints = await three(old);
    const identityOf = async (ca: CertifiedKey): Promise<Identity> => {
      const { cert, key } = await certificate("client", { issuer: ca });
      return { ca: readFileSync(file("ca.pem")), cert: Buffer.from(cert), key: Buffer.from(key) };
    };
    let identity = await identityOf(old);
    const load = { isOver: false, written: 0, failures: [] as unknown[] };
    const write = async (isEachAnew: boolean, name: string): Promise<void> => {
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
        if (!isEachAnew && used === identity) continue;
        client.close();
        used = identity;
        client = connect({ endpoints, tls: used });
      }
      client.close();
    };
    const writers = [false, false, true, true].map((isEachAnew, i) => write(isEachAnew, `writer ${i}`));

    place("ca.pem", old.cert + now.cert);
    await taken(1);
    identity = await identityOf(now);
    for (const { name } of members) placePair(name, await certificate(name, { issuer: now }));
    await taken(2);
    await sleep(500);
    place("ca.pem", now.cert);
    await taken(3);
    identity = await identityOf(now);
    await sleep(1_000);
    load.isOver = true;
    await Promise.all(writers);

    assert.deepEqual(load.failures, []);
    assert.ok(load.written > 100, `${load.written} writes`);
    const late = connect({
      endpoints,
      tls: { ...(await identityOf(old)), ca: identity.ca },
      retryRoundsMax: 1,
    });
    await assert.rejects(late.kv.put("late", "x", { timeoutMs: 3_000 }));
    late.close();
    // Members connect anew, with the new certificates alone.
    await members[0]!.stop();
    await members[1]!.put("two are left");
  });
});
