/** What a command has once it has connected, and how it creates another client from that. */

import type { MetaStoreClient } from "../../client/index.ts";
import type { CliConnectOptions } from "./flags.ts";
import type { ClientLibrary } from "./further-clients.ts";

/**
 * A client that is connected to the cluster, together with the module of the client library. CLI commands
 * import that module only when they connect, so that they start faster.
 */
export interface Connected {
  readonly client: MetaStoreClient;
  readonly library: ClientLibrary;
  readonly timeoutMs: number;
  /** False if `timeoutMs` is only the default, so that a command may choose a more suitable one. */
  readonly isTimeoutSet: boolean;
  /** The options that the client was created with, for commands that create more clients. */
  readonly options: CliConnectOptions;
  /** The directory of a recorder, from `--changes` or the context. */
  readonly changesPath?: string | undefined;
}

/**
 * Runs `work` with a client of its own. A new client has no reconnection backoff and no old token, and a load balancer
 * may send it to another member.
 */
export async function withNewClient<T>(
  { library, options }: Connected,
  work: (client: MetaStoreClient) => Promise<T>,
  endpoints?: readonly string[],
): Promise<T> {
  const client = library.connect(endpoints === undefined ? options : { ...options, endpoints });
  try {
    return await work(client);
  } finally {
    client.destroy();
  }
}
