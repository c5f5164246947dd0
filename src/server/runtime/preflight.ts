/**
 * Tries out what a member needs outside its data directory. The listeners open only after the member has changed
 * that directory, which is too late to reject a start.
 */

import { createServer, type ListenOptions, type Server } from "node:net";
import { freeSocketPath } from "../../lib/fs/socket-path.ts";
import { addressOf, assertJwtKeys, bind } from "../api/index.ts";
import type { StartContext } from "../bootstrap/index.ts";
import { AuditLog } from "../logging/index.ts";
import { readAuthentication } from "../secrets/index.ts";
import { type EarlyPorts, separateHttpListeners } from "./listeners.ts";

/**
 * Checks the JWT keys, the audit log and all listen addresses.
 *
 * @throws UsageError, or the system error of an address that cannot be bound.
 */
export async function assertCanServe(context: StartContext, earlyPorts: EarlyPorts): Promise<void> {
  const { config, fs, clock, log } = context;
  const { jwt } = await readAuthentication(fs, config.authentication);
  if (jwt !== undefined) assertJwtKeys(jwt);
  for (const output of config.auditOutputs) {
    // A named pipe is not tried, because closing it would make its reader exit.
    const isPipe = (await fs.stat(output).catch(() => undefined))?.kind === "other";
    if (!isPipe) new AuditLog([output], clock, log, false).close();
  }
  await assertBindable(context, earlyPorts);
}

/** Binds all addresses together, so that one that is configured twice fails too, and releases them again. */
async function assertBindable({ config }: StartContext, earlyPorts: EarlyPorts): Promise<void> {
  const servers: Server[] = [];
  const tryBind = async (at: {
    host?: string | undefined;
    port: number;
    path?: string | undefined;
  }): Promise<void> => {
    const { host, port, path } = at;
    if (path !== undefined) await freeSocketPath(path);
    const server = createServer((socket) => socket.destroy());
    const address: ListenOptions = path === undefined ? { host, port } : { path };
    await bind(server, address, () => {});
    servers.push(server);
  };
  try {
    for (const [i, at] of config.clientListeners.entries()) {
      if (at.path !== undefined) await tryBind(at);
      else if (earlyPorts[i] === undefined) await tryBind({ port: at.port, ...(await addressOf(at.host)) });
    }
    for (const at of config.peers.listeners) await tryBind(at);
    for (const { at } of separateHttpListeners(config)) await tryBind(at);
  } finally {
    await Promise.all(servers.map((server) => new Promise((resolve) => server.close(resolve))));
  }
}
