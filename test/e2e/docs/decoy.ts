/** Stands in for a cluster that the reader of the documentation already has, and that no exercise may reach. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bind } from "../../../src/lib/bind.ts";
import { Terminal } from "../cluster/harness/index.ts";

/** Returns a module that redirects Node's connections from port 2379, which a test cannot occupy, to `port`. */
const redirection = (port: number): string => `
const { prototype } = require("node:net").Socket;
const { connect } = prototype;
prototype.connect = function (...args) {
  const [options] = args.flat();
  if (Number(options.port) === 2379) options.port = ${port};
  return connect.apply(this, args);
};`;

export interface DecoyFixture {
  readonly terminal: Terminal;
  readonly decoyPort: number;
  /** The variables that lead another process to the decoy. */
  readonly env: Readonly<Record<string, string>>;
  /** Closes the terminal. Rejects if anything has connected to the decoy, or changed its directory or the contexts. */
  close(): Promise<void>;
}

/**
 * Opens a terminal in which the default port, the current context and etcd's variables lead to a decoy. The decoy only counts
 * connections, so that it also detects reads and rejected writes.
 */
export async function openTerminalBesideDecoy(): Promise<DecoyFixture> {
  let connections = 0;
  const decoy = createServer((socket) => {
    connections++;
    socket.destroy();
  });
  await bind(decoy, { host: "127.0.0.1", port: 0 });
  const decoyPort = (decoy.address() as AddressInfo).port;
  const home = mkdtempSync(join(tmpdir(), "metastore-docs-"));
  const settings = join(home, ".config", "metastore");
  const contexts = `current: real\ncontexts: { real: { endpoints: ["127.0.0.1:${decoyPort}"] } }\n`;
  mkdirSync(settings, { recursive: true });
  writeFileSync(join(settings, "config.yaml"), contexts, { mode: 0o600 });
  writeFileSync(join(home, "redirect.cjs"), redirection(decoyPort));
  const env = {
    NODE_OPTIONS: `--require ${JSON.stringify(join(home, "redirect.cjs"))}`,
    ETCDCTL_ENDPOINTS: `127.0.0.1:${decoyPort}`,
    ETCD_DATA_DIR: join(settings, "data"),
    ETCD_WAL_DIR: join(settings, "wal"),
  };
  const terminal = new Terminal(home, env);
  const close = async (): Promise<void> => {
    await terminal.close();
    decoy.close();
    try {
      assert.equal(connections, 0, "a command has connected to the reader's own cluster");
      assert.deepEqual(readdirSync(settings), ["config.yaml"]);
      assert.equal(readFileSync(join(settings, "config.yaml"), "utf8"), contexts);
    } finally {
      rmSync(home, { recursive: true, force: true });
    }
  };
  return { terminal, decoyPort, env, close };
}
