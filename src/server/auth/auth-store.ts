/**
 * The replicated state of etcd's role-based access control: users, roles and key-range permissions (compare
 * etcd's server/auth/store.go).
 */

import {
  type AuthEntryChange,
  type AuthRecords,
  decodeAuthRecords,
  encodeAuthRecords,
  type Permission,
  permissionType,
  type RevokedToken,
} from "../../codec/index.ts";
import { unreachable } from "../../lib/assert.ts";
import { type ByteString, compare, EMPTY, fromBytes, OPEN_END, toBytes } from "../../lib/bytes.ts";
import { RequestError } from "../../lib/errors.ts";
import { limits } from "../../lib/limits.ts";
import { AuthHistoryList } from "./auth-history.ts";
import {
  lastRevisionOf,
  type ReadGrant,
  readGrantsOf,
  roleRevisionOf,
  toStored,
  withPermissions,
  withRoles,
} from "./grant-revisions.ts";
import { type KeyRange, KeyRanges } from "./key-ranges.ts";
import { ReadGrants } from "./read-grants.ts";
import { type AuthChange, type Caller, ROOT, type Role, type User } from "./types.ts";

/** The auth revision of a new store. The first change makes it 2. */
const FIRST_REVISION = 1;
/**
 * Maximum number of permissions, summed over all users, in the cache that speeds up access checks. A full
 * cache takes about 100 MB.
 */
const GRANTED_MAX = 1_000_000;

/** The combined permissions of all roles of a user. */
interface Grants {
  readonly isRoot: boolean;
  readonly read: KeyRanges;
  readonly write: KeyRanges;
}

/** When and by whom a change was made. */
interface ChangeOrigin extends Pick<AuthEntryChange, "stamp" | "revision"> {
  /** True if the cluster version lets a grant record its revision. */
  readonly hasGrantRevision?: boolean;
}

/**
 * Holds users, roles and permissions, applies changes from the Raft log, and checks access. Permissions have
 * no effect while `isEnabled` is false. The class is deterministic, so the same changes produce the same
 * state and errors on every member.
 */
export class AuthStore {
  readonly #users = new Map<string, User>();
  readonly #roles = new Map<string, Role>();
  readonly #history = new AuthHistoryList();
  /** The revoked tokens by id, oldest first. */
  readonly #revokedTokens = new Map<string, RevokedToken>();
  #isEnabled = false;
  #revision = FIRST_REVISION;
  #tokenKey = EMPTY;
  /**
   * Each user's combined permissions, cached by user name until the next auth change. Users with the same
   * roles share one object.
   */
  readonly #grants = new Map<string, Grants>();
  readonly #grantsByRoles = new Map<string, Grants>();
  /** Since when each user may read which keys. Only watches and reads of the past fill this cache. */
  readonly #readGrants = new Map<string, ReadGrants>();
  #grantedCount = 0;
  /** The cached protobuf encoding of the auth state. Every change to that state clears it. */
  #encoded: ByteString | undefined;
  /** The cached value of `oldestReplacementMs`. Every change to the auth state clears it. */
  #oldestReplacementMs: number | undefined;
  #hasChanged = false;
  /** Called after each change to the auth state, such as adding a user or granting a permission. */
  onChange: () => void = () => {};
  /** Called when `isTokenRevoked` may have become true for a token. */
  onRevocation: () => void = () => {};

  get isEnabled(): boolean {
    return this.#isEnabled;
  }

  /** The auth revision. Every change increments it, except for enabling authentication. */
  get revision(): number {
    return this.#revision;
  }

  /** The key for signing simple (non-JWT) tokens, or empty if there is none. */
  get tokenKey(): ByteString {
    return this.#tokenKey;
  }

  isTokenRevoked(id: string): boolean {
    return this.#revokedTokens.has(id);
  }

  user(name: string): User | undefined {
    return this.#users.get(name);
  }

  role(name: string): Role | undefined {
    return this.#roles.get(name);
  }

  /** Returns the user names in ascending order. */
  userNames(): string[] {
    return [...this.#users.keys()].sort();
  }

  roleNames(): string[] {
    return [...this.#roles.keys()].sort();
  }

  // ---- Access checks. Call these only while authentication is enabled.

  /**
   * Checks that the caller is an existing user with current credentials. Throws RequestError "userEmpty",
   * "authRevisionOld" or "permissionDenied".
   */
  assertKnown(caller: Caller | undefined): void {
    this.#authenticatedUser(caller);
  }

  /**
   * Checks that the caller has the root role. Throws RequestError "userEmpty", "userNotFound",
   * "authRevisionOld" or "permissionDenied".
   */
  assertRoot(caller: Caller | undefined): void {
    if (!this.#grantsOf(this.#authenticatedUser(caller, "userNotFound")).isRoot)
      throw new RequestError("permissionDenied");
  }

  isRoot(caller: Caller | undefined): boolean {
    return this.#grantsOf(this.#authenticatedUser(caller)).isRoot;
  }

  /**
   * Checks that the caller may read the whole range. Throws RequestError "userEmpty", "authRevisionOld" or
   * "permissionDenied".
   */
  assertReads(caller: Caller | undefined, range: KeyRange): void {
    if (!this.mayRead(caller, range)) throw new RequestError("permissionDenied");
  }

  /** Returns whether the caller may read the whole range. Throws the same errors as `assertKnown`. */
  mayRead(caller: Caller | undefined, range: KeyRange): boolean {
    const { isRoot, read } = this.#grantsOf(this.#authenticatedUser(caller));
    return isRoot || read.covers(range);
  }

  /** Returns the keys that the caller may read, or undefined for the root role. Throws the same errors as `assertKnown`. */
  readable(caller: Caller | undefined): KeyRanges | undefined {
    const { isRoot, read } = this.#grantsOf(this.#authenticatedUser(caller));
    return isRoot ? undefined : read;
  }

  /**
   * Divides a range into parts, each with the revision since which the caller may read it. That is 0 for the root role. Throws the
   * same errors as `assertReads`.
   */
  readGrantsIn(caller: Caller | undefined, range: KeyRange): ReadGrant[] {
    this.assertReads(caller, range);
    if (this.isRoot(caller)) return [{ key: range.key, rangeEnd: range.rangeEnd, revision: 0 }];
    return this.#readGrantsOf(this.#authenticatedUser(caller)).partsOf(range);
  }

  /**
   * Checks that the caller may write every key in the range. Throws RequestError if the caller is unknown,
   * has outdated credentials or lacks the permission.
   */
  assertWrites(caller: Caller | undefined, range: KeyRange): void {
    const { isRoot, write } = this.#grantsOf(this.#authenticatedUser(caller));
    if (!isRoot && !write.covers(range)) throw new RequestError("permissionDenied");
  }

  /**
   * Returns the keys that the caller may write, or undefined if the caller has the root role and may write
   * all keys. Throws the same errors as `assertKnown`.
   */
  writable(caller: Caller | undefined): KeyRanges | undefined {
    const { isRoot, write } = this.#grantsOf(this.#authenticatedUser(caller));
    return isRoot ? undefined : write;
  }

  #authenticatedUser(
    caller: Caller | undefined,
    unknown: "userNotFound" | "permissionDenied" = "permissionDenied",
  ): User {
    if (caller === undefined || caller.user === "") throw new RequestError("userEmpty");
    const user = this.#users.get(caller.user);
    if (user === undefined) throw new RequestError(unknown);
    if (caller.checkedAt < user.since) throw new RequestError("authRevisionOld");
    return user;
  }

  #grantsOf({ name, roles }: User): Grants {
    const known = this.#grants.get(name);
    if (known !== undefined) return known;
    // JSON makes an unambiguous cache key, whatever characters the role names contain.
    const id = JSON.stringify(roles);
    const grants = this.#grantsByRoles.get(id) ?? this.#grantsOfRoles(roles);
    this.#grantsByRoles.set(id, grants);
    this.#grants.set(name, grants);
    return grants;
  }

  #grantsOfRoles(roles: readonly string[]): Grants {
    const permissions = roles.flatMap((role) => this.#roles.get(role)?.permissions ?? []);
    if (this.#grantedCount + permissions.length > GRANTED_MAX) this.#clearGrants();
    this.#grantedCount += permissions.length;
    const of = (type: number): KeyRanges =>
      new KeyRanges(
        permissions.filter(({ permType }) => permType === type || permType === permissionType.readWrite),
      );
    return {
      isRoot: roles.includes(ROOT),
      read: of(permissionType.read),
      write: of(permissionType.write),
    };
  }

  #readGrantsOf({ name, roles, grantRevisions }: User): ReadGrants {
    return this.#readGrants.getOrInsertComputed(name, () => {
      const grants = roles.flatMap((roleName, at) => {
        const role = this.#roles.get(roleName);
        return (role === undefined ? [] : readGrantsOf(role)).map((grant) => ({
          ...grant,
          revision: Math.max(grant.revision, grantRevisions[at] ?? 0),
        }));
      });
      if (this.#grantedCount + grants.length > GRANTED_MAX) this.#clearGrants();
      this.#grantedCount += grants.length;
      return new ReadGrants(grants);
    });
  }

  #clearGrants(): void {
    this.#readGrants.clear();
    this.#grants.clear();
    this.#grantsByRoles.clear();
    this.#grantedCount = 0;
  }

  // ---- Changes applied from the Raft log.

  /**
   * Applies a change. If the change is invalid, throws RequestError and leaves the store unchanged.
   *
   * @param origin - The stamp of the change and the store's revision. If they are given, the change enters the history.
   */
  apply(change: AuthChange, origin?: ChangeOrigin): void {
    const { kind, name, role } = change;
    const isOfUser = kind.startsWith("user");
    const isOfRole = kind.startsWith("role");
    const userBefore = isOfUser ? this.#users.get(name) : undefined;
    const roleBefore = isOfRole ? this.#roles.get(role) : undefined;
    const holders =
      kind === "roleDelete"
        ? this.userNames().filter((each) => this.#userNamed(each).roles.includes(role))
        : [];
    const holderRevisions = toStored(holders.map((each) => roleRevisionOf(this.#users.get(each), role) ?? 0));
    switch (kind) {
      case "enable":
        this.#enable(change.tokenKey);
        return;
      case "disable":
        if (!this.#isEnabled) return;
        this.#isEnabled = false;
        // Invalidate all tokens: simple tokens by dropping their signing key, and JWTs by advancing the auth
        // revision from which each user's credentials are valid.
        this.#tokenKey = EMPTY;
        for (const user of this.#users.values())
          this.#users.set(user.name, { ...user, since: this.#revision + 1 });
        break;
      case "userAdd":
        this.#addUser(change);
        break;
      case "userDelete":
        if (this.#isEnabled && name === ROOT) throw new RequestError("authManagementInvalid");
        if (!this.#users.delete(name)) throw new RequestError("userNotFound");
        break;
      case "userChangePassword": {
        const user = this.#userNamed(name);
        const passwordHash = user.hasNoPassword ? "" : change.passwordHash;
        if (Buffer.byteLength(passwordHash) > Buffer.byteLength(user.passwordHash))
          this.#assertBelowRecordLimit();
        this.#users.set(name, { ...user, passwordHash, since: this.#revision + 1 });
        break;
      }
      case "userGrantRole":
        if (!this.#grantRole(name, role, this.#grantRevisionOf(change, origin))) return;
        break;
      case "userRevokeRole":
        this.#revokeRole(name, role);
        break;
      case "roleAdd":
        if (role === "") throw new RequestError("roleEmpty");
        if (this.#roles.has(role)) throw new RequestError("roleExists");
        this.#assertBelowRecordLimit();
        this.#roles.set(role, { name: role, permissions: [], grantRevisions: [] });
        break;
      case "roleDelete":
        this.#deleteRole(role);
        break;
      case "roleGrantPermission":
        this.#grantPermission(role, change.permission, this.#grantRevisionOf(change, origin));
        break;
      case "roleRevokePermission":
        this.#revokePermission(role, change.permission);
        break;
      case "tokenRevoke":
        this.#revokeToken(change.revokedToken);
        break;
      default:
        unreachable(kind);
    }
    this.#revision++;
    if (origin !== undefined && (isOfUser || isOfRole)) {
      const userAfter = isOfUser ? this.#users.get(name) : undefined;
      const roleAfter = isOfRole ? this.#roles.get(role) : undefined;
      const entries = { userBefore, userAfter, roleBefore, roleAfter };
      this.#history.add({
        stamp: origin.stamp,
        revision: origin.revision,
        ...entries,
        holders,
        holderRevisions,
      });
    }
    this.#changed();
  }

  /** Returns the grant revision for a grant that is not held yet. A grant from an undo gets back the one that it had. */
  #grantRevisionOf(change: AuthChange, origin: ChangeOrigin | undefined): number {
    if (!origin?.hasGrantRevision) return 0;
    // This determines stored state, so it must not follow the meanings that later releases give the text after the colon.
    const isUndo = origin.stamp?.operation?.includes(":") === true;
    return (
      (isUndo ? lastRevisionOf(change, this.#history.stored?.changes ?? []) : undefined) ?? origin.revision
    );
  }

  /** Gives every role of every user the same grant revision, as if it had just been granted. */
  regrantRoles(revision: number): void {
    if (this.#users.size === 0) return;
    for (const user of this.#users.values())
      this.#users.set(user.name, { ...user, grantRevisions: user.roles.map(() => revision) });
    this.#changed();
  }

  /** Drops the history up to a revision of the store. `timeMs` is a further time up to which changes are known to be missing, or 0. */
  forgetHistory(revision: number, timeMs: number): void {
    if (this.#revision === FIRST_REVISION) return;
    this.#history.forget(revision, timeMs);
    this.#changed();
  }

  /** The earliest time at which a user lost a password whose hash is still in the history, or Infinity if there is none. */
  get oldestReplacementMs(): number {
    this.#oldestReplacementMs ??= this.#history.oldestReplacementMs(this.#users);
    return this.#oldestReplacementMs;
  }

  /** Removes from the history the hash of each password that its user lost at or before `timeMs`. The auth revision stays. */
  expireHashes(timeMs: number): void {
    if (this.oldestReplacementMs > timeMs) return;
    this.#history.expireHashes(this.#users, timeMs);
    this.#changed();
  }

  #changed(): void {
    this.#clearGrants();
    this.#oldestReplacementMs = undefined;
    this.#encoded = undefined;
    this.#hasChanged = true;
    this.onChange();
  }

  #enable(tokenKey: ByteString): void {
    if (!this.#isEnabled) {
      const root = this.#users.get(ROOT);
      if (root === undefined) throw new RequestError("rootUserMissing");
      if (!root.roles.includes(ROOT)) throw new RequestError("rootRoleMissing");
    }
    if (this.#isEnabled && this.#tokenKey !== EMPTY) return;
    this.#isEnabled = true;
    this.#tokenKey = tokenKey;
    this.#changed();
  }

  /**
   * Use extends the life of a token, so no time is safe for forgetting its revocation. The oldest entry is instead replaced by a
   * wider rule, which needs no entry.
   */
  #revokeToken(token: RevokedToken | undefined): void {
    if (token?.caller === undefined) throw new RequestError("authTokenInvalid");
    this.#revokedTokens.set(token.id, token);
    this.onRevocation();
    if (this.#revokedTokens.size <= limits.revokedTokensMax) return;
    const { id, caller } = this.#revokedTokens.values().next().value!;
    this.#revokedTokens.delete(id);
    const user = this.#users.get(caller!.user);
    // A JWT from another issuer can name a future revision, which must not keep its user from signing in.
    const since = Math.min(caller!.checkedAt, this.#revision) + 1;
    if (user !== undefined && user.since < since) this.#users.set(user.name, { ...user, since });
  }

  #userNamed(name: string): User {
    const user = this.#users.get(name);
    if (user === undefined) throw new RequestError("userNotFound");
    return user;
  }

  #roleNamed(name: string): Role {
    const role = this.#roles.get(name);
    if (role === undefined) throw new RequestError("roleNotFound");
    return role;
  }

  #addUser({ name, passwordHash, hasNoPassword }: AuthChange): void {
    if (name === "") throw new RequestError("userEmpty");
    if (this.#users.has(name)) throw new RequestError("userExists");
    this.#assertBelowRecordLimit();
    const since = this.#revision + 1;
    this.#users.set(name, { name, passwordHash, hasNoPassword, roles: [], since, grantRevisions: [] });
  }

  /** Grants a role to a user. Returns false if the user already has it. */
  #grantRole(name: string, role: string, revision: number): boolean {
    const user = this.#userNamed(name);
    if (role !== ROOT) this.#roleNamed(role);
    if (user.roles.includes(role)) return false;
    this.#assertBelowRecordLimit();
    this.#users.set(name, withRoles(user, [...user.roles, role].sort(), revision));
    return true;
  }

  #revokeRole(name: string, role: string): void {
    if (this.#isEnabled && name === ROOT && role === ROOT) throw new RequestError("authManagementInvalid");
    const user = this.#userNamed(name);
    if (!user.roles.includes(role)) throw new RequestError("roleNotGranted");
    this.#users.set(
      name,
      withRoles(
        user,
        user.roles.filter((each) => each !== role),
      ),
    );
  }

  #deleteRole(name: string): void {
    if (this.#isEnabled && name === ROOT) throw new RequestError("authManagementInvalid");
    if (!this.#roles.delete(name)) throw new RequestError("roleNotFound");
    for (const user of this.#users.values()) {
      if (!user.roles.includes(name)) continue;
      this.#users.set(
        user.name,
        withRoles(
          user,
          user.roles.filter((each) => each !== name),
        ),
      );
    }
  }

  /**
   * Grants a permission to a role, and keeps the role's permissions sorted by start key. An existing
   * permission for the same key range is replaced. As in etcd, if several permissions have that start key,
   * only the first is considered for replacement.
   */
  #grantPermission(name: string, permission: Permission | undefined, revision: number): void {
    if (permission === undefined) throw new RequestError("permissionNotGiven");
    if (!isGrantable(permission)) throw new RequestError("authManagementInvalid");
    const role = this.#roleNamed(name);
    const permissions = [...role.permissions];
    const at = permissions.findIndex(({ key }) => key >= permission.key);
    const found = permissions[at];
    if (found !== undefined && isSameRange(found, permission)) {
      permissions[at] = permission;
    } else {
      this.#assertBelowRecordLimit();
      permissions.push(permission);
      permissions.sort((left, right) => compare(left.key, right.key));
    }
    this.#roles.set(name, withPermissions(role, permissions, revision));
  }

  #revokePermission(name: string, permission: Permission | undefined): void {
    const role = this.#roleNamed(name);
    const permissions = role.permissions.filter(
      (each) => permission === undefined || !isSameRange(each, permission),
    );
    if (permissions.length === role.permissions.length) throw new RequestError("permissionNotGranted");
    this.#roles.set(name, withPermissions(role, permissions));
  }

  #assertBelowRecordLimit(): void {
    let count = this.#users.size + this.#roles.size;
    let bytes = 0;
    for (const { name, passwordHash, roles } of this.#users.values()) {
      count += roles.length;
      bytes += Buffer.byteLength(name) + Buffer.byteLength(passwordHash);
      for (const role of roles) bytes += Buffer.byteLength(role);
    }
    for (const { name, permissions } of this.#roles.values()) {
      count += permissions.length;
      bytes += permissions.reduce(
        (sum, { key, rangeEnd }) => sum + key.length + rangeEnd.length,
        Buffer.byteLength(name),
      );
    }
    if (count >= limits.authRecordsMax || bytes >= limits.authRecordBytesMax)
      throw new RequestError("authRecordsTooMany");
  }

  // ---- Snapshots and persistence.

  /**
   * Returns the auth state (users, roles and permissions) encoded as protobuf. The result is empty if that
   * state has never been changed.
   */
  encoded(): ByteString {
    this.#encoded ??=
      this.#revision === FIRST_REVISION ? EMPTY : fromBytes(encodeAuthRecords(this.records()));
    return this.#encoded;
  }

  /**
   * Returns the encoded auth state if it has changed since the last call, or else undefined. The storage
   * engine calls this to persist the state. Loading a saved state also counts as a change.
   */
  takeChange(): ByteString | undefined {
    if (!this.#hasChanged) return undefined;
    this.#hasChanged = false;
    return this.encoded();
  }

  /** Returns the whole auth state, including the password hashes and the key that signs tokens. */
  records(): AuthRecords {
    const history = this.#history.stored;
    return {
      isEnabled: this.#isEnabled,
      revision: this.#revision,
      tokenKey: this.#tokenKey,
      users: this.userNames().map((name) => this.#userNamed(name)),
      roles: this.roleNames().map((name) => this.#roleNamed(name)),
      ...(history && { history }),
      ...(this.#revokedTokens.size > 0 && { revoked: { tokens: [...this.#revokedTokens.values()] } }),
    };
  }

  /**
   * Replaces all users, roles and other auth state with a previously saved copy. Throws DecodeError if the
   * copy is malformed.
   */
  restore(encoded: ByteString): void {
    const records = encoded === EMPTY ? undefined : decodeAuthRecords(toBytes(encoded));
    this.#users.clear();
    this.#roles.clear();
    for (const user of records?.users ?? []) this.#users.set(user.name, user);
    for (const role of records?.roles ?? []) this.#roles.set(role.name, role);
    this.#revokedTokens.clear();
    for (const token of records?.revoked?.tokens ?? []) this.#revokedTokens.set(token.id, token);
    this.#history.restore(records?.history);
    this.#isEnabled = records?.isEnabled ?? false;
    this.#revision = records?.revision ?? FIRST_REVISION;
    this.#tokenKey = records?.tokenKey ?? EMPTY;
    this.#changed();
    this.onRevocation();
  }
}

/** Returns whether the permission has a non-empty start key and covers at least one key. */
function isGrantable({ key, rangeEnd }: Permission): boolean {
  return key !== EMPTY && (rangeEnd === EMPTY || rangeEnd === OPEN_END || key < rangeEnd);
}

function isSameRange(left: KeyRange, right: KeyRange): boolean {
  return left.key === right.key && left.rangeEnd === right.rangeEnd;
}
