/** Three members with authentication, peer certificates and 256 MiB each, which between them have every kind of port. */

import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { CertifiedKey } from "../../../src/tls/index.ts";
import { freePorts, repositoryRoot, ServerProcess } from "../../support/harness/index.ts";
import { certificate, createCa } from "../../unit/tls/tls-fixture.ts";
import { MemoryCgroup } from "../memory/cgroup.ts";
import type { Port } from "./attack.ts";

const MEMORY_BYTES = 256 * 1_048_576;
const START_LIMIT_MS = 120_000;
/** How each member protects its second client port and `--port`. Its first client port is always plain text. */
const clientSecurity = ["plain text", "TLS", "client certificates"] as const;

export interface AttackedMember {
  readonly name: string;
  readonly process: ServerProcess;
  readonly client: Port;
  readonly peer: Port;
  /** The peer port, `--port`, the metrics port and the second client port. */
  readonly otherPorts: readonly Port[];
}

export class AttackedCluster {
  readonly members: AttackedMember[] = [];
  readonly #cgroups: MemoryCgroup[] = [];
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
  }

  async start(): Promise<void> {
    const issuer = await createCa("attack CA");
    const [cert, key] = this.#write("member", await certificate("member", { issuer }));
    const [ca] = this.#write("ca", issuer);
    const signing = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const [publicKey, privateKey] = this.#write("jwt", {
      cert: String(signing.publicKey.export({ type: "spki", format: "pem" })),
      key: String(signing.privateKey.export({ type: "pkcs8", format: "pem" })),
    });
    const foreign = await certificate("guest", { issuer, hosts: ["other.example"] });
    const peerPorts = await freePorts(clientSecurity.length);
    const peerUrls = peerPorts.map((port) => `https://127.0.0.1:${port}`);
    for (const [index, security] of clientSecurity.entries()) {
      const name = `m${index}`;
      const folder = join(this.#folder, name);
      const server = await ServerProcess.prepare({ kind: "metastore", folder });
      const first = server.clientPort;
      const [second, keys, metrics] = (await freePorts(3)) as [number, number, number];
      const isTls = security !== "plain text";
      const flags = [
        `--name=${name}`,
        `--data-dir=${join(folder, "data")}`,
        `--listen-client-urls=http://127.0.0.1:${first},${isTls ? "https" : "http"}://127.0.0.1:${second}`,
        `--advertise-client-urls=http://127.0.0.1:${first}`,
        `--port=${keys}`,
        `--listen-metrics-urls=http://127.0.0.1:${metrics}`,
        `--listen-peer-urls=${peerUrls[index]}`,
        `--initial-advertise-peer-urls=${peerUrls[index]}`,
        `--initial-cluster=${peerUrls.map((url, each) => `m${each}=${url}`)}`,
        `--auth-token=jwt,pub-key=${publicKey},priv-key=${privateKey},sign-method=ES256,ttl=24h`,
        ...[
          `--peer-cert-file=${cert}`,
          `--peer-key-file=${key}`,
          `--peer-trusted-ca-file=${ca}`,
          "--peer-client-cert-auth",
        ],
        ...(isTls ? [`--cert-file=${cert}`, `--key-file=${key}`] : []),
        ...(security === "client certificates" ? [`--trusted-ca-file=${ca}`, "--client-cert-auth"] : []),
      ];
      server.setCommand([process.execPath, join(repositoryRoot, "bin/run.js"), "serve", ...flags]);
      const cgroup = new MemoryCgroup(MEMORY_BYTES);
      this.#cgroups.push(cgroup);
      server.wrapper = cgroup.wrapper;
      server.spawn();
      const tls = isTls ? { tls: foreign } : {};
      const peer = { name: `${name} peer`, number: peerPorts[index]!, tls: foreign };
      const otherPorts = [
        peer,
        { name: `${name} --port (${security})`, number: keys, ...tls },
        { name: `${name} metrics`, number: metrics },
        { name: `${name} client (${security})`, number: second, ...tls },
      ];
      this.members.push({
        name,
        process: server,
        client: { name: `${name} client`, number: first },
        peer,
        otherPorts,
      });
    }
    await Promise.all(this.members.map(({ process }) => process.ready(START_LIMIT_MS)));
  }

  /** Enables authentication. Returns the tokens of root and of a user without roles. */
  async enableAuth(): Promise<{ readonly root: string; readonly guest: string }> {
    const post = async (path: string, body: object): Promise<{ token: string }> => {
      const url = `http://${this.members[0]?.process.endpoint}/v3/auth/${path}`;
      const response = await fetch(url, { method: "POST", body: JSON.stringify(body) });
      assert.equal(response.status, 200, path);
      return (await response.json()) as { token: string };
    };
    for (const name of ["root", "guest"]) await post("user/add", { name, password: name });
    await post("role/add", { name: "root" });
    await post("user/grant", { user: "root", role: "root" });
    await post("enable", {});
    const tokenOf = async (name: string): Promise<string> =>
      (await post("authenticate", { name, password: name })).token;
    return { root: await tokenOf("root"), guest: await tokenOf("guest") };
  }

  async close(): Promise<void> {
    await Promise.all(this.members.map(({ process }) => process.kill()));
    for (const cgroup of this.#cgroups) cgroup.remove();
  }

  #write(name: string, { cert, key }: CertifiedKey): [cert: string, key: string] {
    const path = join(this.#folder, name);
    writeFileSync(`${path}.pem`, cert);
    writeFileSync(`${path}.key`, key);
    return [`${path}.pem`, `${path}.key`];
  }
}
