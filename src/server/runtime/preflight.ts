/**
 * Tries out what a member needs outside its data directory. The listeners open only after the member has changed
 * that directory, which is too late to reject a start.
 */

import { createServer, type Server } from "node:net";
import { dirname, join, resolve, sep } from "node:path";
import { bind } from "../../lib/bind.ts";
import { assertJwtKeys } from "../api/index.ts";
import type { StartContext } from "../bootstrap/index.ts";
import type { ListenAddress } from "../config/index.ts";
import { AuditLog } from "../logging/index.ts";
import { readJwtKeys } from "../secrets/index.ts";
import { freeSocketPath } from "../util/socket-path.ts";
import { type EarlyPorts, separateHttpListeners } from "./listeners.ts";

/**
 * Checks the JWT keys, the audit log and all listen addresses.
 *
 * @throws UsageError, or the system error of an address that cannot be bound.
 */
export async function assertCanServe(context: StartContext, earlyPorts: EarlyPorts): Promise<void> {
  const { config, fs, clock, log } = context;
  const jwt = await readJwtKeys(fs, config);
  if (jwt !== undefined) assertJwtKeys(jwt);
  for (const output of config.auditOutputs) {
    // A named pipe is not tried, because closing it would make its reader exit.
    const isPipe = (await fs.stat(output).catch(() => undefined))?.kind === "other";
    if (!isPipe && !(await isCreatedLater(context, output)))
      new AuditLog([output], clock, log, false).close();
  }
  await assertBindable(context, earlyPorts);
}

/**
 * Returns whether `path` is missing, and is in or above one of the member's own directories. Such a path cannot be
 * tried without creating or changing that directory.
 */
async function isCreatedLater({ config, fs }: StartContext, path: string): Promise<boolean> {
  const contains = (outer: string, inner: string): boolean =>
    join(resolve(inner), sep).startsWith(join(resolve(outer), sep));
  const isOwn = [config.dataDir, config.walDir].some(
    (own) => own !== undefined && (contains(own, path) || contains(path, own)),
  );
  return isOwn && (await fs.stat(path).catch(() => undefined)) === undefined;
}

/** Binds all addresses together, so that one that is configured twice fails too, and releases them again. */
async function assertBindable(context: StartContext, earlyPorts: EarlyPorts): Promise<void> {
  const { config } = context;
  const servers: Server[] = [];
  const tryBind = async ({ host, port, path }: ListenAddress): Promise<void> => {
    if (path !== undefined) {
      if (await isCreatedLater(context, dirname(path))) return;
      await freeSocketPath(path);
    }
    const server = createServer((socket) => socket.destroy());
    await bind(server, path === undefined ? { host, port, reusePort: config.isPortReused } : { path });
    servers.push(server);
  };
  try {
    const clientListeners = config.clientListeners.filter((_, i) => earlyPorts[i] === undefined);
    for (const at of [...clientListeners, ...config.peers.listeners]) await tryBind(at);
    for (const { at } of separateHttpListeners(config)) await tryBind(at);
  } finally {
    await Promise.all(servers.map((server) => new Promise((done) => server.close(done))));
  }
}
