/** Runs the client's contract tests against MetaStore and against etcd, both with authentication enabled. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { MetaStoreClient } from "../../../src/client/client.ts";
import type { ClientClock } from "../../../src/client/clock.ts";
import { type ConnectOptions, prefix } from "../../../src/client/index.ts";
import { checkBuild, findProgram, ServerProcess } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";

export interface ContractServer {
  readonly kind: "metastore" | "etcd";
  /** The server's process, for tests that kill or restart it. */
  readonly process: ServerProcess;
  /** The namespace of the current test. Each test has a new one. */
  readonly namespace: string;
  /**
   * Opens a client in the current test's namespace, as a user who may access only the tests' namespaces. The
   * client is destroyed after the test.
   */
  connect(options?: ConnectOptions, clock?: ClientClock): MetaStoreClient;
  /** Opens a client as the root user, without a namespace. The client is destroyed after the test. */
  connectAsRoot(): MetaStoreClient;
}

export const root = { name: "root", password: "root-password" };
export const user = { name: "app", password: "app-password" };

/** Defines the same tests twice: once for MetaStore and once for etcd. Each set of tests shares one server, which gets `flags`. */
export function forEachServer(
  title: string,
  define: (server: ContractServer) => void,
  flags: readonly string[] = [],
): void {
  for (const kind of ["metastore", "etcd"] as const) {
    describe(`${title}, against ${kind === "etcd" ? "etcd" : "MetaStore"} with authentication`, function () {
      this.timeout(120_000);
      const clients: MetaStoreClient[] = [];
      let process: ServerProcess;
      let testNumber = 0;
      const open = (options: ConnectOptions, clock?: ClientClock): MetaStoreClient => {
        clients.push(
          new MetaStoreClient({ endpoints: process.endpoint, timeoutMs: 30_000, ...options }, clock),
        );
        return clients.at(-1)!;
      };

      before(async function () {
        if (kind === "etcd") skipIf(this, findProgram("etcd") === undefined && "etcd is not on the PATH");
        else checkBuild();
        const folder = mkdtempSync(join(tmpdir(), "metastore-client-contract-"));
        process = await ServerProcess.start({ kind, folder, flags: ["--bcrypt-cost", "4", ...flags] });
        await enableAuthentication(open({}));
      });
      afterEach(() => {
        for (const client of clients.splice(0)) client.destroy();
        testNumber += 1;
      });
      after(async () => {
        await process?.kill();
        if (process) rmSync(process.folder, { recursive: true, force: true });
      });

      const namespace = (): string => `tests/${testNumber}/`;
      define({
        kind,
        get process() {
          return process;
        },
        get namespace() {
          return namespace();
        },
        connect: (options, clock) => open({ user, namespace: namespace(), ...options }, clock),
        connectAsRoot: () => open({ user: root }),
      });
    });
  }
}

async function enableAuthentication({ auth }: MetaStoreClient): Promise<void> {
  for (const { name, password } of [root, user]) {
    await auth.userAdd(name, password);
    await auth.roleAdd(name);
    await auth.userGrantRole(name, name);
  }
  await auth.roleGrantPermission(user.name, "readWrite", prefix("tests/"));
  await auth.enable();
}
