/**
 * The authentication step of request handling. It determines which user sent a client request, so that the
 * user's permissions can be checked.
 */

import { EMPTY, fromBytes } from "../../../lib/bytes.ts";
import { grpcCode, RequestError, StatusError } from "../../../lib/errors.ts";
import { secretBytes } from "../../../lib/secure-random.ts";
import { withoutPassword } from "../../../lib/settings.ts";
import { type AuthChange, authChange, type Caller, memberItself } from "../../auth/index.ts";
import type { Config } from "../../config/index.ts";
import type { MemberNode } from "../../node/index.ts";
import { andThen, type MaybePromise } from "../../util/maybe-promise.ts";
import type { ClientMemory } from "../memory/client-memory.ts";
import type { CallContext } from "../transport/transport.ts";
import { type JwtSettings, JwtTokens } from "./jwt-tokens.ts";
import { LocalTokens } from "./local-tokens.ts";
import { type PasswordCall, Passwords } from "./passwords.ts";
import { RevocationMonitor } from "./revocation-monitor.ts";
import { SimpleTokens } from "./simple-tokens.ts";
import { type Tokens, tokenIdOf } from "./tokens.ts";

const TOKEN_KEY_BYTES = 32;
const NONCE_BYTES = 9;
const QUEUED_NAME_LENGTH_MAX = 256;

interface CredentialsOptions {
  readonly node: Pick<MemberNode, "authorizer" | "reads" | "proposer" | "memberId" | "peerRpc" | "state">;
  readonly tokens: Tokens;
  readonly localTokens: LocalTokens;
  readonly passwords: Passwords;
  readonly config: Config;
}

/** Authenticates the client of a request by token or TLS certificate, and checks its permissions. */
export class Credentials {
  readonly #options: CredentialsOptions;
  /** The calls that may present a local token. For any other call, such a token is invalid. */
  readonly #localCalls = new WeakSet<object>();
  /** The id of each cached token by its caller, so that a request need not hash its token. */
  readonly #tokenIds = new WeakMap<Caller, string>();
  readonly #revocations: RevocationMonitor;

  constructor(options: CredentialsOptions) {
    this.#options = options;
    this.#revocations = new RevocationMonitor(options.node.authorizer.users);
  }

  /**
   * Creates the object that authenticates clients, using simple tokens or JSON Web Tokens (JWT) as
   * configured. Throws UsageError if the JWT keys are unusable.
   */
  static of(
    node: CredentialsOptions["node"],
    config: Config,
    jwt: JwtSettings | undefined,
    memory: ClientMemory,
  ): Credentials {
    const { users } = node.authorizer;
    const tokens =
      jwt === undefined
        ? new SimpleTokens(users, memory, config.tokenTtlMs, node)
        : new JwtTokens(jwt, memory, node.state.timelines);
    const passwords = new Passwords(config.bcryptCost, memory);
    return new Credentials({ node, tokens, localTokens: new LocalTokens(memory), passwords, config });
  }

  /** Lets a call present the token of a local login. */
  acceptLocalToken(call: CallContext): void {
    this.#localCalls.add(call);
  }

  /**
   * Returns whether this member must reject a client because of --initial-admin. While authentication is off, such a member
   * serves only the client whose certificate has that name.
   */
  isLockedOut(call: Pick<CallContext, "commonName">): boolean {
    const { node, config } = this.#options;
    const { initialAdmin } = config;
    return initialAdmin !== undefined && !node.authorizer.users.isEnabled && call.commonName !== initialAdmin;
  }

  /** Throws RequestError `permissionDenied` if the client {@link isLockedOut}. */
  assertNotLockedOut(call: Pick<CallContext, "commonName">): void {
    if (this.isLockedOut(call)) throw new RequestError("permissionDenied");
  }

  /**
   * Returns the user who sent a request, or undefined if the request has no credentials or authentication is
   * disabled.
   *
   * @throws RequestError if the auth token is invalid, or if this member cannot catch up with the leader to
   * recheck the token, or if the client {@link isLockedOut}.
   */
  identifyCaller(
    call: Pick<CallContext, "metadata" | "commonName" | "audit" | "account">,
  ): MaybePromise<Caller | undefined> {
    const { audit, account } = call;
    return andThen(this.#identify(call), (caller) => {
      this.assertNotLockedOut(call);
      // A user without a role can do next to nothing, and so gets no preference when memory is short.
      if (caller !== undefined && account?.isTrusted === false)
        account.isTrusted = Boolean(this.#options.node.authorizer.users.user(caller.user)?.roles.length);
      if (audit !== undefined) audit.user = caller?.user ?? "";
      return caller;
    });
  }

  #identify(call: Pick<CallContext, "metadata" | "commonName">): MaybePromise<Caller | undefined> {
    const { node, tokens, localTokens, config } = this.#options;
    if (!node.authorizer.users.isEnabled) return undefined;
    const token = tokenOf(call.metadata);
    if (token === undefined) {
      const name = config.isCertificateUser ? call.commonName : undefined;
      // A certificate authenticates its user for as long as it is valid, even if the password changes.
      return name ? { user: name, checkedAt: Number.MAX_SAFE_INTEGER } : undefined;
    }
    const known =
      tokens.findCached(token) ?? (this.#localCalls.has(call) ? localTokens.find(token) : undefined);
    return known !== undefined && this.#isCurrent(known, token) ? known : this.#verifyToken(token);
  }

  async #verifyToken(token: string): Promise<Caller | undefined> {
    const { node, tokens } = this.#options;
    const caller = await tokens.verify(token);
    if (caller !== undefined && this.#isCurrent(caller, token)) return caller;
    await node.reads.waitForReadIndex();
    if (!node.authorizer.users.isEnabled) return undefined;
    const later = caller ?? (await tokens.verify(token));
    if (later === undefined || !this.#isCurrent(later, token)) throw new RequestError("authTokenInvalid");
    return later;
  }

  /**
   * Returns false if an auth token has been revoked. Deleting the user, changing the password or disabling
   * authentication revokes it, and so does {@link revokeToken}.
   */
  #isCurrent(caller: Caller, token: string): boolean {
    const { users } = this.#options.node.authorizer;
    const since = users.user(caller.user)?.since;
    if (since === undefined || since > caller.checkedAt) return false;
    if (!this.#tokenIds.has(caller)) this.#tokenIds.set(caller, tokenIdOf(token));
    return !users.isTokenRevoked(this.#tokenIds.get(caller)!);
  }

  /**
   * Invalidates the token of a call on all members. Call this only if the cluster version has that command.
   *
   * @returns False if no token has authenticated the call.
   */
  async revokeToken(call: CallContext): Promise<boolean> {
    const token = tokenOf(call.metadata);
    const caller = await this.identifyCaller(call);
    if (token === undefined || caller === undefined) return false;
    const change = authChange("tokenRevoke", { revokedToken: { id: tokenIdOf(token), caller } });
    // Changes to the auth state need the root role, but the possession of a token is enough to revoke it.
    await this.#options.node.proposer.propose<"auth">({ kind: "auth", change }, memberItself);
    return true;
  }

  /**
   * Ends a stream or a waiting call when its token is revoked. Call this before a check of the call's credentials, which
   * reports an earlier revocation.
   *
   * @param end - Ends the call with the error. By default, the transport does that.
   */
  endOnRevocation(call: CallContext, end = (error: Error): void => call.terminate?.(error)): void {
    const token = tokenOf(call.metadata);
    if (token === undefined) return;
    const stop = this.#revocations.watch(tokenIdOf(token), () => end(new RequestError("authTokenInvalid")));
    call.afterClose?.(stop);
  }

  /**
   * Authenticates the client, checks its permissions with `check`, and then returns the result of the
   * operation `next`. If authentication is disabled, only `next` runs.
   *
   * @param known - The user that an earlier request on the same stream has authenticated. A stream cannot renew its token,
   *   so the token is not verified again. `check` still rejects a user whose password has changed.
   */
  authorize<T>(
    call: CallContext,
    check: (caller: Caller | undefined) => void,
    next: (caller: Caller | undefined) => MaybePromise<T>,
    known?: Caller,
  ): MaybePromise<T> {
    if (!this.#options.node.authorizer.users.isEnabled) {
      this.assertNotLockedOut(call);
      return next(undefined);
    }
    if (known !== undefined && call.audit !== undefined) call.audit.user = known.user;
    return andThen(known ?? this.identifyCaller(call), (caller) => {
      try {
        check(caller);
      } catch (error) {
        // This member may not have applied a recently granted permission yet. If `check` throws a RequestError,
        // the member catches up with the leader and checks once more.
        return this.#reauthorizeAfterBarrier(error, () => {
          this.assertNotLockedOut(call);
          check(caller);
          return next(caller);
        });
      }
      return next(caller);
    });
  }

  async #reauthorizeAfterBarrier<T>(rejection: unknown, retry: () => MaybePromise<T>): Promise<T> {
    if (!(rejection instanceof RequestError)) throw rejection;
    // If the read barrier fails, for example without a quorum, the rejection from the local permission check
    // stands.
    await this.#options.node.reads.waitForReadIndex().catch(() => {
      throw rejection;
    });
    return await retry();
  }

  /**
   * Verifies a user's password and returns a new auth token. The member first catches up with the leader.
   *
   * @param isUnique - If true, no other login gets the same token, so that revoking it affects no other client.
   * @throws RequestError if authentication is disabled, the name or password is wrong, or catching up fails.
   * @throws StatusError if the user has no password, the call is cancelled, or this member has no key to sign
   *   tokens.
   */
  async authenticate(name: string, password: string, call: PasswordCall, isUnique = false): Promise<string> {
    const { node, tokens } = this.#options;
    await node.reads.waitForReadIndex();
    const { users } = node.authorizer;
    // State that was restored from an etcd backup has authentication enabled but no token key.
    if (users.isEnabled && users.tokenKey === EMPTY)
      await node.proposer.propose<"auth">({ kind: "auth", change: enableAuthChange() }, memberItself);
    const nonce = isUnique ? secretBytes(NONCE_BYTES).toString("base64url") : undefined;
    return await this.#checkPassword(name, password, call, (caller) => tokens.issue(caller, nonce));
  }

  /**
   * Verifies a user's password against this member's own state, which may be out of date, and returns a local token.
   * Throws like {@link authenticate}, but needs no quorum.
   */
  authenticateLocally(name: string, password: string, call: PasswordCall): Promise<string> {
    return this.#checkPassword(name, password, call, (caller) => this.#options.localTokens.issue(caller));
  }

  /** Calls `issue` if the password is right, synchronously with the last check of the user. */
  async #checkPassword(
    name: string,
    password: string,
    call: PasswordCall,
    issue: (caller: Caller) => MaybePromise<string>,
  ): Promise<string> {
    const { node, passwords } = this.#options;
    const { users } = node.authorizer;
    for (;;) {
      if (!users.isEnabled) throw new RequestError("authNotEnabled");
      const user = users.user(name);
      // An unknown user name can be megabytes long, so a long one is rejected before it can wait in the queue
      // of password checks.
      if (user === undefined && name.length > QUEUED_NAME_LENGTH_MAX) throw new RequestError("authFailed");
      const checkedAt = users.revision;
      const isRight = await passwords.isRight(name, password, user?.passwordHash ?? "", call);
      if (user?.hasNoPassword === true) {
        const text = "auth: authentication failed, password was given for no password user";
        throw new StatusError(grpcCode.unknown, text);
      }
      if (!isRight || user === undefined) throw new RequestError("authFailed");
      // If the password changed during the comparison, the loop compares again.
      if (users.user(name)?.since === user.since) return await issue({ user: name, checkedAt });
    }
  }

  /** Returns the form in which a log may show a user name from a request. */
  nameToLog(name: string): string {
    return this.#options.node.authorizer.users.user(name) === undefined ? withoutPassword(name) : name;
  }

  /**
   * Returns the bcrypt hash of a new password. Rejects with StatusError if the password is too short or too
   * long, or if the call is cancelled.
   */
  async hash(password: string, call: PasswordCall): Promise<string> {
    const { passwords, config } = this.#options;
    const { passwordLengthMin } = config;
    // Only a prefix is counted, because the password can be a megabyte long. A character is at most two
    // UTF-16 code units.
    if ([...password.slice(0, 2 * passwordLengthMin)].length < passwordLengthMin) {
      const text = `etcdserver: a password must have ${passwordLengthMin} characters or more (--password-min-length)`;
      throw new StatusError(grpcCode.invalidArgument, text);
    }
    return await passwords.hash(password, call);
  }

  close(): void {
    this.#options.passwords.close();
  }
}

/**
 * Returns the change to the replicated auth state that enables authentication. It includes a new random key for signing
 * tokens.
 */
export function enableAuthChange(): AuthChange {
  return authChange("enable", { tokenKey: fromBytes(secretBytes(TOKEN_KEY_BYTES)) });
}

function tokenOf(metadata: CallContext["metadata"]): string | undefined {
  return (metadata.get("token") ?? metadata.get("authorization"))?.replace(/^Bearer /, "");
}
