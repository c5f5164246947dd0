/** Starts the members that the table of features measures, each with its keys, its clients and the variables of its shell. */

import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { Etcd3 } from "etcd3";
import type { Browser } from "playwright-core";
import type { MetaStoreClient } from "../../src/index.ts";
import { RawClient, repositoryRoot, ServerProcess } from "../../test/support/harness/index.ts";
import { commandLine, launchPorts, type ServerUnderTest } from "../harness/server-under-test.ts";

/** A member with the keys app/key-0000000, app/key-0000001 and so on. */
export interface Side extends AsyncDisposable {
  readonly title: string;
  readonly member: ServerProcess;
  readonly keys: number;
  /** Number of calls in a row that repeats one. */
  readonly calls: number;
  readonly url: string;
  readonly env: NodeJS.ProcessEnv;
  readonly client: MetaStoreClient;
  readonly etcd3: Etcd3;
  readonly browser: () => Promise<Browser>;
  /** Starts another, empty member of the same kind. */
  startMember(): Promise<Pick<Side, "member" | "url">>;
}

const CALLS_MAX = 1_000;
/** etcd's default limit for the operations of a transaction. */
const TXN_PUTS = 128;

const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** Copies the build to `folder` as npm installs it, and returns the program. In a clone, each start also checks the build. */
export function install(folder: string): string {
  for (const name of ["bin", "dist", "package.json", "oclif.manifest.json"])
    cpSync(join(repositoryRoot, name), join(folder, name), { recursive: true });
  symlinkSync(join(repositoryRoot, "node_modules"), join(folder, "node_modules"));
  symlinkSync("run.js", join(folder, "bin", "metastore"));
  return join(folder, "bin", "metastore");
}

export async function startSide(
  server: ServerUnderTest,
  { folder, program, keys, browser }: Pick<Side, "keys" | "browser"> & { folder: string; program: string },
): Promise<Side> {
  let started = 0;
  const start = async (): Promise<Pick<Side, "member" | "url">> => {
    const own = { folder: join(folder, `member-${started++}`), ...(await launchPorts()) };
    const member = await ServerProcess.start({
      kind: "bare",
      folder: own.folder,
      bareCommand: (clientPort) =>
        commandLine(server, { ...own, clientPort, security: "plaintext", nodeFlags: [] }),
    });
    return { member, url: `http://127.0.0.1:${server.kind === "etcd" ? own.httpPort : member.clientPort}` };
  };
  const { connect }: typeof import("../../src/index.ts") = await import(
    pathToFileURL(join(dirname(program), "../dist/index.js")).href
  );
  const { member, url } = await start();
  const pairs = Array.from({ length: keys }, (_, index): [string, string] => [
    `app/key-${String(index).padStart(7, "0")}`,
    `value-${index}`.padEnd(256, " of some length"),
  ]);
  const batches = Array.from({ length: Math.ceil(keys / TXN_PUTS) }, (_, index) =>
    pairs.slice(index * TXN_PUTS, (index + 1) * TXN_PUTS),
  );
  const calls = Math.min(keys, CALLS_MAX);
  writeInputs(member.folder, url, batches);
  const grpcOptions = { "grpc.max_receive_message_length": -1 };
  const [client, etcd3] = [connect(member.endpoint), new Etcd3({ hosts: member.endpoint, grpcOptions })];
  const side: Side = {
    title: server.title,
    member,
    keys,
    calls,
    url,
    client,
    etcd3,
    browser,
    env: {
      PATH: [dirname(program), dirname(process.execPath), process.env["PATH"]].join(":"),
      HOME: member.folder,
      ETCDCTL_ENDPOINTS: member.endpoint,
      URL: url,
      KEYS: String(keys),
      CALLS: String(calls),
    },
    startMember: start,
    async [Symbol.asyncDispose]() {
      client.destroy();
      etcd3.close();
      await member.stop();
    },
  };
  const loader = new RawClient(member.endpoint);
  try {
    for (const batch of batches) await loader.putAll(batch);
    return side;
  } catch (error) {
    await side[Symbol.asyncDispose]();
    throw error;
  } finally {
    loader.close();
  }
}

/** Writes a copy of the keys under copy/, as a file for `import` and as transactions for `curl --config`. */
function writeInputs(folder: string, url: string, batches: readonly (readonly [string, string][])[]): void {
  const copies = batches.map((batch) => batch.map(([key, value]) => [key.replace("app", "copy"), value]));
  const requestOf = (batch: string[][]): string => {
    const success = batch.map(([key, value]) => ({
      requestPut: { key: base64(key!), value: base64(value!) },
    }));
    return `url = ${url}/v3/kv/txn\ndata = ${JSON.stringify({ success })}\n`;
  };
  writeFileSync(join(folder, "copy.json"), JSON.stringify(Object.fromEntries(copies.flat())));
  writeFileSync(join(folder, "copy.curl"), copies.map(requestOf).join("next\n"));
}
