/** Keeps the client of a line of `metastore batch` for the following lines, which would otherwise connect and authenticate again. */

import { isDeepStrictEqual } from "node:util";
import type { MetaStoreClient } from "../../client/index.ts";
import type { CliConnectOptions } from "./flags.ts";

/**
 * Maximum time that a client stays unused. A batch can wait for its next line indefinitely. If the network dropped the
 * connection during that time, the next write would have an unknown outcome.
 */
const IDLE_MS_MAX = 1_000;

/** Maximum number of unused clients. Each line with a note of its own has different options. */
const CLIENT_COUNT_MAX = 4;

interface IdleClient {
  readonly options: CliConnectOptions;
  readonly client: MetaStoreClient;
  readonly expiry: NodeJS.Timeout;
}

/** The unused clients, oldest first. */
const idleClients = new Set<IdleClient>();

/** Keeps a client that was created with `options` and has no call in flight. */
export function keepClient(client: MetaStoreClient, options: CliConnectOptions): void {
  const idle: IdleClient = { options, client, expiry: setTimeout(() => remove(idle).destroy(), IDLE_MS_MAX) };
  idleClients.add(idle);
  if (idleClients.size > CLIENT_COUNT_MAX) remove(idleClients.values().next().value!).destroy();
}

/** Returns a kept client whose options are equal, including the password and the certificates. The caller then owns it. */
export function takeClient(options: CliConnectOptions): MetaStoreClient | undefined {
  const idle = idleClients.values().find((each) => isDeepStrictEqual(each.options, options));
  return idle && remove(idle);
}

export function destroyIdleClients(): void {
  for (const idle of idleClients) remove(idle).destroy();
}

function remove(idle: IdleClient): MetaStoreClient {
  idleClients.delete(idle);
  clearTimeout(idle.expiry);
  return idle.client;
}
