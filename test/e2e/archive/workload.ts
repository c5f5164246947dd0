/** The changes that the archive suite makes to a cluster. */

import { type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import type { Prng } from "../../../src/lib/prng.ts";
import { LASTING_LEASE_ID_MIN } from "./oracle.ts";

/** A text in every value, which must not appear in any stored object. */
export const KNOWN_VALUE = "a-value-that-must-stay-secret";
const LEASES_MAX = 6;

/** Puts or deletes keys. */
export function changeKeys(client: MetaStoreClient, prng: Prng): Promise<unknown> {
  const folder = `app/${prng.below(20)}/`;
  if (prng.below(30) === 0) return client.delete(prefix(folder));
  return client.put(
    `${folder}${prng.below(10)}`,
    `${KNOWN_VALUE} ${prng.below(1e9)} `.repeat(1 + prng.below(8)),
  );
}

/** Changes a lease, a user or a role, or compacts. The request fails if, for example, the user does not exist. */
export async function changeOtherState(client: MetaStoreClient, prng: Prng): Promise<unknown> {
  const { auth, leases } = client;
  const user = `user${prng.below(4)}`;
  const role = `role${prng.below(3)}`;
  const grant = async (ttl: number, id: bigint) => {
    await leases.grant(ttl, { id });
    await client.put(`leased/${prng.below(20)}`, KNOWN_VALUE, { lease: id });
  };
  const changeLastingLease = async () => {
    const ids = (await leases.list()).filter((id) => id >= LASTING_LEASE_ID_MIN);
    if (ids.length > prng.below(2 * LEASES_MAX)) await leases.revoke(ids[prng.below(ids.length)]!);
    else await grant(100_000 + prng.below(1_000), LASTING_LEASE_ID_MIN + BigInt(prng.below(1e9)));
  };
  const changes = [
    changeLastingLease,
    changeLastingLease,
    changeLastingLease,
    () => grant(2, BigInt(1 + prng.below(1e9))),
    () => auth.userAdd(user, "a-long-password"),
    () => auth.userAdd(user, undefined),
    () => auth.userDelete(user),
    () => auth.userGrantRole(user, role),
    () => auth.roleAdd(role),
    () => auth.roleGrantPermission(role, "read", prefix(`app/${prng.below(3)}/`)),
    () => auth.roleDelete(role),
    async () =>
      client.kv.compact(Math.max(1, (await client.put("compacted", KNOWN_VALUE)).revision - prng.below(50))),
  ];
  return await changes[prng.below(changes.length)]!();
}
