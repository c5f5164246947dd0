/** Reads the changes to users and roles from the archive. The cluster keeps none, because they create no revision. */

import type { GrantedPermission, MetaStoreClient } from "../../client/index.ts";
import { toGrantedPermission } from "../../codec/index.ts";
import type { JsonStamp } from "../../lib/api/stamp.ts";
import type { ReplayedState } from "../../server/index.ts";
import { isRestorable } from "../archive/index.ts";
import { permissionText } from "../cli/output/permission-text.ts";
import { stampOf } from "./archive-source.ts";
import { SKEW_MS_MAX } from "./lineage.ts";
import type { PastReader } from "./past-reader.ts";

/** A user or a role. Its name has the form `user/NAME` or `role/NAME`. */
export interface Entry {
  /** Undefined for a role, and for a user without a password. */
  readonly passwordHash: string | undefined;
  /** The permissions of a role by their text, or the roles of a user by the names of their entries. */
  readonly grants: ReadonlyMap<string, GrantedPermission | undefined>;
}

export type Entries = ReadonlyMap<string, Entry>;

export interface Difference {
  readonly name: string;
  readonly before: Entry | undefined;
  readonly after: Entry | undefined;
  /** The users that have lost a role with its removal. That loss is no difference of their own. */
  readonly holders: readonly string[];
}

/** A time for which the archive lacks changes. */
export interface AuthGap {
  readonly fromMs: number;
  readonly toMs: number;
}

export interface AuthChange extends Difference {
  readonly stamp: JsonStamp;
  /** Set if the change is known only from the states around a gap. Its stamp then has only the time at which the gap starts. */
  readonly gap?: AuthGap;
}

/** The users and roles at one auth revision. */
interface AuthState {
  readonly entries: Entries;
  readonly revision: number;
  readonly timeMs: number;
}

/** Thrown to end a replay whose remaining entries are of no interest. */
const endOfReplay = new Error("the replay has reached its last change to users and roles");

/**
 * Returns the changes and the gaps of the chains that cover a period, oldest first, and the state after them.
 *
 * Chains are read newest first, each up to the auth revision at which the next one starts, and up to the fork of its timeline. That leaves
 * out the overlap of two chains, and what a restore has discarded.
 */
export async function readAuthChanges(
  pastReader: PastReader,
  sinceMs = 0,
  untilMs = Number.POSITIVE_INFINITY,
) {
  const archive = await pastReader.archive();
  const status = await pastReader.ifAvailable(() => pastReader.client.auth.status());
  const nowMs = Date.now();
  await archive.awaitArchiver(({ timeMs }) => timeMs < Math.min(nowMs, untilMs));
  const chains = archive.lineage.flatMap(({ chains, to }) =>
    chains
      .filter(isRestorable)
      .flatMap((chain) => (chain.restorable.start.revision <= to ? { chain, to } : []))
      .reverse(),
  );
  const firstLater = chains.findLastIndex(
    ({ chain }) => chain.restorable.start.timeMs > untilMs + SKEW_MS_MAX,
  );
  let changes: AuthChange[] = [];
  const gaps: AuthGap[] = [];
  let first: AuthState | undefined;
  let last: AuthState | undefined;
  for (const [index, { chain, to }] of chains.entries()) {
    if (index < firstLater) continue;
    const authRevisionMax = first?.revision ?? status?.revision ?? Number.POSITIVE_INFINITY;
    const found: AuthChange[] = [];
    let base: AuthState | undefined;
    let end!: AuthState;
    const onApplied = async ({ authorizer: { users }, store }: ReplayedState["state"]): Promise<void> => {
      if (base === undefined) {
        base = end = {
          entries: entriesOf(users),
          revision: users.revision,
          timeMs: chain.restorable.start.timeMs,
        };
        users.onChange = () => {
          if (users.revision > authRevisionMax || store.currentRevision > to) return;
          const entries = entriesOf(users);
          for (const each of differencesOf(end.entries, entries))
            found.push({ ...each, stamp: stampOf(store.stamp) });
          end = { ...end, entries, revision: users.revision };
        };
      }
      if (users.revision >= authRevisionMax || store.currentRevision > to || index === firstLater)
        throw endOfReplay;
    };
    await archive
      .replay(chain, { kind: "latest" }, async () => undefined, onApplied)
      .catch((error) => {
        if (error !== endOfReplay) throw error;
      });
    if (end.revision > authRevisionMax) continue;
    const isBehind = status !== undefined && end.revision < status.revision && index !== firstLater;
    const next =
      first ??
      (isBehind
        ? { ...status, entries: await currentEntries(pastReader.client, end.entries), timeMs: nowMs }
        : end);
    const missed = differencesOf(end.entries, next.entries);
    if (missed.length > 0 || end.revision < next.revision) {
      const gap = { fromMs: Math.min(chain.restorable.end.timeMs, next.timeMs), toMs: next.timeMs };
      for (const each of missed)
        found.push({ ...each, stamp: { time: new Date(gap.fromMs).toISOString() }, gap });
      if (gap.toMs >= sinceMs && gap.fromMs <= untilMs) gaps.unshift(gap);
    }
    changes = found.concat(changes);
    last ??= next;
    first = base;
    if (base!.timeMs < sinceMs - SKEW_MS_MAX) break;
  }
  if (first === undefined) gaps.push({ fromMs: sinceMs, toMs: nowMs });
  const startMs =
    first !== undefined && first.entries.size > 0 && first.timeMs > sinceMs ? first.timeMs : undefined;
  return { changes, gaps, startMs, current: last?.entries ?? new Map<string, Entry>(), status };
}

/** Returns the differences between two states, with the roles first. */
export function differencesOf(from: Entries, to: Entries): Difference[] {
  const names = [...new Set([...from.keys(), ...to.keys()])]
    .filter((name) => from.get(name) !== to.get(name))
    .sort();
  const removedRoles = names.filter((name) => name.startsWith("role/") && !to.has(name));
  return names.flatMap((name) => {
    const [before, after] = [withGrants(from.get(name), [], removedRoles), to.get(name)];
    const holders = removedRoles.includes(name) ? holdersOf(from, name) : [];
    return isSame(before, after) ? [] : { name, before, after, holders };
  });
}

export function holdersOf(entries: Entries, role: string): string[] {
  return [...entries].flatMap(([name, { grants }]) => (grants.has(role) ? name : []));
}

export function isSame(left: Entry | undefined, right: Entry | undefined): boolean {
  if (left === undefined || right === undefined) return left === right;
  return (
    left.passwordHash === right.passwordHash &&
    lacking(left, right).length + lacking(right, left).length === 0
  );
}

/** Returns the grants of `entry` that `other` lacks. */
export function lacking(entry: Entry | undefined, other: Entry | undefined): string[] {
  return [...(entry?.grants.keys() ?? [])].filter((grant) => !other?.grants.has(grant));
}

/** Returns a copy of a user with some roles added and some removed. */
export function withGrants(
  user: Entry | undefined,
  added: readonly string[],
  removed: readonly string[] = [],
): Entry | undefined {
  const grants = new Map(user?.grants);
  for (const role of added) grants.set(role, undefined);
  for (const role of removed) grants.delete(role);
  return user && { ...user, grants };
}

function userEntry(passwordHash: string | undefined, roles: readonly string[]): Entry {
  return { passwordHash, grants: new Map(roles.map((role) => [`role/${role}`, undefined])) };
}

function roleEntry(permissions: readonly GrantedPermission[]): Entry {
  return {
    passwordHash: undefined,
    grants: new Map(permissions.map((each) => [permissionText(each), each])),
  };
}

/** The store replaces a record when it changes, so each record is converted once. */
const converted = new WeakMap<object, Entry>();

function entriesOf(users: ReplayedState["state"]["authorizer"]["users"]): Entries {
  const entries = new Map<string, Entry>();
  const add = (name: string, record: object, convert: () => Entry): void => {
    if (!converted.has(record)) converted.set(record, convert());
    entries.set(name, converted.get(record)!);
  };
  for (const role of users.roleNames().map((name) => users.role(name)!))
    add(`role/${role.name}`, role, () => roleEntry(role.permissions.map(toGrantedPermission)));
  // An empty hash matches no password, but UserAdd would read it as an empty password.
  for (const user of users.userNames().map((name) => users.user(name)!))
    add(`user/${user.name}`, user, () =>
      userEntry(user.hasNoPassword ? undefined : user.passwordHash || "*", user.roles),
    );
  return entries;
}

/** Reads the cluster's users and roles. The API reveals neither hashes nor the stored permissions of root, so `archived` supplies them. */
async function currentEntries({ auth }: MetaStoreClient, archived: Entries): Promise<Entries> {
  const entries = new Map<string, Entry>();
  for (const role of await auth.roleList())
    entries.set(
      `role/${role}`,
      role === "root" ? (archived.get("role/root") ?? roleEntry([])) : roleEntry(await auth.roleGet(role)),
    );
  for (const user of await auth.userList())
    entries.set(
      `user/${user}`,
      userEntry(archived.get(`user/${user}`)?.passwordHash, await auth.userGet(user)),
    );
  return entries;
}
