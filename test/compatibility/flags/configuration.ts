/** Turns a variation (variations.ts) into a command line, an environment and a config file, and starts a server with it. */

import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts, repositoryRoot } from "../../support/harness/index.ts";
import { until } from "../../support/harness/polling.ts";
import { Program } from "../../support/harness/program.ts";

/** How the settings reach the server. */
export type Medium = "flags" | "environment" | "file";

const base =
  "name=m1 data-dir={dir}/data listen-client-urls=http://{client} advertise-client-urls=http://{client} " +
  "listen-peer-urls=http://{peer} initial-advertise-peer-urls=http://{peer} initial-cluster=m1=http://{peer} " +
  "listen-metrics-urls=http://{metrics}";
const START_TIMEOUT_MS = 60_000;
const tlsKeys =
  /^(peer-)?(cert-file|key-file|client-cert-auth|trusted-ca-file|auto-tls|(?:client-)?cert-allowed-\w+)$/;
const listKeys = /^(?:log-outputs|cipher-suites|allowed-\w+)$/;
const durationKeys = /-(?:time|timeout|interval|duration)$/;
const unitNs: Record<string, number> = { ms: 1e6, s: 1e9, m: 60e9, h: 3600e9 };

/** Returns a value as etcd's config file needs it: lists are sequences, and durations are nanoseconds. */
function yamlValue(key: string, value: string): string {
  if (listKeys.test(key)) return JSON.stringify(value.split(","));
  if (value === "true" || value === "false") return value === "true" ? "yes" : "off";
  if (durationKeys.test(key) && /^[+-]?(?:[\d.]+(?:ms|s|m|h))+$/.test(value)) {
    const parts = [...value.matchAll(/([\d.]+)(ms|s|m|h)/g)];
    const totalNs = parts.reduce((sum, [, count, unit]) => sum + Number(count) * unitNs[unit!]!, 0);
    return String(value.startsWith("-") ? -totalNs : totalNs);
  }
  return value === "*" || key === "auto-compaction-retention" ? JSON.stringify(value) : value;
}

function yamlOf(settings: ReadonlyMap<string, string>): string {
  const sections = new Map<string, string[]>([["", []]]);
  for (const [name, value] of settings) {
    if (name === "discovery-token") {
      sections.set("discovery-config:", [`token: ${value}`]);
      continue;
    }
    const [, peer, inner] = tlsKeys.exec(name) ?? [];
    const section =
      inner === undefined ? "" : `${peer === undefined ? "client" : "peer"}-transport-security:`;
    const key = inner?.replace(/^(?:client-)?cert-allowed/, "allowed") ?? name;
    sections.set(section, [...(sections.get(section) ?? []), `${key}: ${yamlValue(key, value)}`]);
  }
  return [...sections]
    .map(([head, lines]) => (head === "" ? lines.join("\n") : [head, ...lines].join("\n  ")))
    .join("\n");
}

function invocationOf(
  text: string,
  medium: Medium,
  dir: string,
): { args: string[]; env: Record<string, string> } {
  const settings = new Map<string, string>();
  const env: Record<string, string> = {};
  for (const word of text.split(" ")) {
    const [, name = "", value = ""] = /^([^=]+)=(.*)$/.exec(word) ?? [];
    if (name.startsWith("$")) env[name.slice(1)] = value;
    else if (value === "") settings.delete(name);
    else settings.set(name, value);
  }
  if (medium === "flags") return { args: [...settings].map(([name, value]) => `--${name}=${value}`), env };
  if (medium === "environment") {
    for (const [name, value] of settings) env[`ETCD_${name.toUpperCase().replaceAll("-", "_")}`] = value;
    return { args: [], env };
  }
  writeFileSync(join(dir, "etcd.yml"), yamlOf(settings));
  return { args: ["--config-file", join(dir, "etcd.yml")], env };
}

/**
 * Runs `command` in a new directory with the base settings and `variation`, until it is ready or exits. Returns
 * whether it became ready, and the end of its output. Throws if it does neither within a minute.
 */
export async function tryToStart(
  [program, ...words]: readonly [string, ...string[]],
  variation: string,
  medium: Medium,
): Promise<{ starts: boolean; output: string }> {
  const dir = mkdtempSync(join(tmpdir(), "metastore-flags-"));
  mkdirSync(join(dir, "used"));
  writeFileSync(join(dir, "used", "notes"), "");
  const [client, peer, spare, metrics] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`);
  // The servers get copies, because etcd deletes a file that --wal-dir names.
  const [cert, key] = ["cert", "key"].map((name) => {
    copyFileSync(join(repositoryRoot, `test/support/fixtures/tls/localhost.${name}.pem`), join(dir, name));
    return join(dir, name);
  });
  const places: Record<string, string | undefined> = { dir, client, peer, spare, metrics, cert, key };
  const text = `${base} ${variation}`.replace(/\{(\w+)\}/g, (_, name: string) => places[name]!);
  const { args, env } = invocationOf(text, medium, dir);
  const server = new Program([program, ...words, ...args], {
    cwd: dir,
    env: { ...env, PATH: process.env["PATH"] },
  });
  try {
    await until(
      () => !server.isRunning || isReady(metrics!),
      () => `${program} is ready or exits; ${server.describe()}`,
      START_TIMEOUT_MS,
    );
    // The metrics port can be ready just before a client port fails to open, so a clean stop is required too.
    const starts = server.isRunning && [0, "SIGTERM"].includes(await server.kill("SIGTERM"));
    return { starts, output: server.output.slice(-1_000) };
  } finally {
    await server.kill();
    rmSync(dir, { recursive: true, force: true });
  }
}

async function isReady(address: string): Promise<boolean> {
  const response = await fetch(`http://${address}/readyz`, { signal: AbortSignal.timeout(5_000) }).catch(
    () => undefined,
  );
  await response?.body?.cancel();
  return response?.ok === true;
}
