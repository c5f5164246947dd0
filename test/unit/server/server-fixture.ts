import { mkdtempSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { connect, type MetaStoreClient } from "../../../src/client/index.ts";
import { type Config, loadConfig } from "../../../src/server/config/config.ts";
import { type RunningServer, startServer } from "../../../src/server/server.ts";
import { removeFolder } from "../../support/harness/remove-folder.ts";

export const tlsFile = (name: string): string =>
  fileURLToPath(new URL(`../../support/fixtures/tls/localhost.${name}.pem`, import.meta.url));

/**
 * Starts in-process servers that use real files and loopback ports. end() closes them and removes their
 * files.
 */
export class ServerFixture {
  readonly folder = mkdtempSync(join(tmpdir(), "metastore-server-"));
  readonly #servers: RunningServer[] = [];
  readonly #clients: MetaStoreClient[] = [];

  config(flags: Record<string, string | number | boolean> = {}): Config {
    return loadConfig({
      flags: {
        "data-dir": join(this.folder, "data"),
        "listen-client-urls": "http://127.0.0.1:0",
        "listen-peer-urls": "http://127.0.0.1:0",
        "log-outputs": join(this.folder, "server.log"),
        ...flags,
      },
      env: {},
      readFile: (path) => readFileSync(path, "utf8"),
    });
  }

  async start(flags: Record<string, string | number | boolean> = {}): Promise<RunningServer> {
    const server = await startServer(this.config(flags));
    this.#servers.push(server);
    return server;
  }

  connect(server: RunningServer, tls?: { readonly ca: Buffer }): MetaStoreClient {
    const endpoints = server.addresses.client[0] ?? "";
    const client = connect(tls === undefined ? { endpoints } : { endpoints, tls });
    this.#clients.push(client);
    return client;
  }

  /** Returns the messages that the servers have logged, in order. */
  logged(): string[] {
    return readFileSync(join(this.folder, "server.log"), "utf8")
      .trim()
      .split("\n")
      .map((line) => (JSON.parse(line) as { msg: string }).msg);
  }

  async end(): Promise<void> {
    for (const client of this.#clients) client.destroy();
    for (const server of this.#servers) await server.close();
    await removeFolder(this.folder);
  }
}
