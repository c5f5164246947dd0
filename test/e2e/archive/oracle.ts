/** Reads a cluster's state through etcd's API alone, so that the expected states do not depend on the archive's code. */

import { isDeepStrictEqual } from "node:util";
import { type MetaStoreClient, prefix } from "../../../src/client/index.ts";

/** Leases with a lower id expire within seconds, also in a restored cluster. Only their keys are compared. */
export const LASTING_LEASE_ID_MIN = 1n << 32n;

/** Returns the state that changes without a revision. */
async function readUnversioned(client: MetaStoreClient) {
  // The list of leases is local to the member, and this read makes the member catch up.
  await client.get("marker");
  const ids = (await client.leases.list()).filter((id) => id >= LASTING_LEASE_ID_MIN);
  const leases = new Map<bigint, unknown>();
  for (const id of ids) leases.set(id, (await client.leases.timeToLive(id))?.grantedTtl);
  const users = new Map<string, unknown>();
  for (const name of await client.auth.userList()) users.set(name, await client.auth.userGet(name));
  const roles = new Map<string, unknown>();
  for (const name of await client.auth.roleList()) roles.set(name, await client.auth.roleGet(name));
  const { compactRevision } = await client.maintenance.hashKv(0);
  return { leases, users, roles, compactRevision };
}

export async function readState(client: MetaStoreClient, revision: number) {
  const { kvs } = await client.kv.range(prefix(""), { revision });
  const keys = kvs.map((kv) => JSON.stringify(kv));
  const { hash } = await client.maintenance.hashKv(revision);
  return { revision, keys, hash, ...(await readUnversioned(client)) };
}

export type State = Awaited<ReturnType<typeof readState>>;

/**
 * Creates a revision and returns the state at it. `client` must have one endpoint. Returns undefined if a lease, a user or
 * the compaction changed meanwhile, which a request with an unknown outcome can cause.
 */
export async function recordState(client: MetaStoreClient): Promise<State | undefined> {
  const before = await readUnversioned(client);
  const { revision } = await client.put("marker", "before");
  await client.put("marker", "after");
  const state = await readState(client, revision);
  return isDeepStrictEqual(state, { ...state, ...before }) ? state : undefined;
}
