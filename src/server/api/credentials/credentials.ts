import { andThen, type MaybePromise } from "../../../lib/async/maybe-promise.ts";
import { EMPTY, fromBytes } from "../../../lib/bytes.ts";
import type { Clock } from "../../../lib/clock.ts";
import { grpcCode, RequestError, StatusError } from "../../../lib/errors.ts";
import { secretBytes } from "../../../lib/secure-random.ts";
import { type AuthChange, authChange, type Caller, memberItself } from "../../auth/index.ts";
import type { ServerNode } from "../../node/index.ts";
import type { CallContext } from "../transport/transport.ts";
import { type JwtSettings, JwtTokens } from "./jwt-tokens.ts";
import { type PasswordCall, Passwords } from "./passwords.ts";
import { SimpleTokens } from "./simple-tokens.ts";
import type { Tokens } from "./tokens.ts";

const TOKEN_KEY_BYTES = 32;
const QUEUED_NAME_LENGTH_MAX = 256;

export interface AuthenticationSettings {
  /** JSON Web Tokens; undefined: simple ones. */
  readonly jwt: JwtSettings | undefined;
  /** Of simple tokens, from their last use on. */
  readonly tokenTtlMs: number;
  readonly bcryptCost: number;
  readonly passwordLengthMin: number;
  readonly isCertificateUser: boolean;
}

interface CredentialsOptions {
  readonly node: Pick<ServerNode, "authorizer" | "readBarrier" | "propose">;
  readonly tokens: Tokens;
  readonly passwords: Passwords;
  /** Characters of a new one (--password-min-length). */
  readonly passwordLengthMin: number;
  /** Who shows a certificate and no token is the user that it names (--client-cert-auth). */
  readonly isCertificateUser: boolean;
}

/** Tells who calls, and holds it against what the cluster permits (node.access). */
export class Credentials {
  readonly #options: CredentialsOptions;

  constructor(options: CredentialsOptions) {
    this.#options = options;
  }

  /** Throws UsageError for keys that are of no use. */
  static of(
    node: CredentialsOptions["node"],
    { jwt, tokenTtlMs, bcryptCost, passwordLengthMin, isCertificateUser }: AuthenticationSettings,
    clock: Clock,
  ): Credentials {
    const { users } = node.authorizer;
    const tokens = jwt === undefined ? new SimpleTokens(users, clock, tokenTtlMs) : new JwtTokens(jwt, clock);
    const passwords = new Passwords(bcryptCost);
    return new Credentials({ node, tokens, passwords, passwordLengthMin, isCertificateUser });
  }

  /**
   * Undefined: the call names nobody, or authentication is off as far as this member knows. Throws or rejects with
   * authTokenInvalid; where the token may be one that this member has yet to hear of, after a read barrier, and with what that
   * rejects with.
   */
  callerOf(
    call: Pick<CallContext, "metadata" | "commonName" | "audit" | "markAuthenticated">,
  ): MaybePromise<Caller | undefined> {
    const { audit } = call;
    return andThen(this.#identify(call), (caller) => {
      if (caller !== undefined) call.markAuthenticated?.();
      if (audit !== undefined) audit.user = caller?.user ?? "";
      return caller;
    });
  }

  #identify(call: Pick<CallContext, "metadata" | "commonName">): MaybePromise<Caller | undefined> {
    const { node, tokens, isCertificateUser } = this.#options;
    if (!node.authorizer.users.isEnabled) return undefined;
    const token = tokenOf(call.metadata);
    if (token === undefined) {
      const name = isCertificateUser ? call.commonName : undefined;
      // A certificate is its user's for as long as it is good, whatever becomes of the password.
      return name ? { user: name, checkedAt: Number.MAX_SAFE_INTEGER } : undefined;
    }
    const known = tokens.recall(token);
    return known !== undefined && this.#isCurrent(known) ? known : this.#verified(token);
  }

  async #verified(token: string): Promise<Caller | undefined> {
    const { node, tokens } = this.#options;
    const caller = await tokens.verify(token);
    if (caller !== undefined && this.#isCurrent(caller)) return caller;
    await node.readBarrier();
    if (!node.authorizer.users.isEnabled) return undefined;
    const later = caller ?? (await tokens.verify(token));
    if (later === undefined || !this.#isCurrent(later)) throw new RequestError("authTokenInvalid");
    return later;
  }

  /** Whether the user is there, with the password that the token was given for. */
  #isCurrent({ user, checkedAt }: Caller): boolean {
    const since = this.#options.node.authorizer.users.user(user)?.since;
    return since !== undefined && since <= checkedAt;
  }

  /**
   * What `next` gives, once `check` lets who calls pass: at once, or after a read barrier, since what this member refuses may have
   * been permitted by now. Throws and rejects with what `check` throws.
   */
  admit<T>(
    call: CallContext,
    check: (caller: Caller | undefined) => void,
    next: (caller: Caller | undefined) => MaybePromise<T>,
  ): MaybePromise<T> {
    if (!this.#options.node.authorizer.users.isEnabled) return next(undefined);
    return andThen(this.callerOf(call), (caller) => {
      try {
        check(caller);
      } catch (error) {
        return this.#admitLater(error, () => {
          check(caller);
          return next(caller);
        });
      }
      return next(caller);
    });
  }

  async #admitLater<T>(refusal: unknown, admitted: () => MaybePromise<T>): Promise<T> {
    if (!(refusal instanceof RequestError)) throw refusal;
    // Without a quorum this member's word is the last.
    await this.#options.node.readBarrier().catch(() => {
      throw refusal;
    });
    return await admitted();
  }

  /**
   * Returns a token if the password is right. Rejects with authNotEnabled, authFailed, StatusError for a user without a password
   * or a cancelled call, and as a read barrier does.
   */
  async authenticate(name: string, password: string, call: PasswordCall): Promise<string> {
    const { node, tokens, passwords } = this.#options;
    await node.readBarrier();
    const { users } = node.authorizer;
    for (;;) {
      if (!users.isEnabled) throw new RequestError("authNotEnabled");
      // Those that came with a backup of etcd have none.
      if (users.tokenKey === EMPTY)
        await node.propose<"auth">({ kind: "auth", change: enabling() }, memberItself);
      const user = users.user(name);
      // An unknown name can be megabytes long and must not wait in the queue.
      if (user === undefined && name.length > QUEUED_NAME_LENGTH_MAX) throw new RequestError("authFailed");
      const checkedAt = users.revision;
      const isRight = await passwords.isRight(name, password, user?.passwordHash ?? "", call);
      if (user?.hasNoPassword === true) {
        const text = "auth: authentication failed, password was given for no password user";
        throw new StatusError(grpcCode.unknown, text);
      }
      if (!isRight || user === undefined) throw new RequestError("authFailed");
      // It may have been changed meanwhile.
      if (users.user(name)?.since === user.since) return await tokens.issue({ user: name, checkedAt });
    }
  }

  /** For a user's new password. Rejects with StatusError for one that is too short, and as Passwords.hash. */
  async hash(password: string, call: PasswordCall): Promise<string> {
    const { passwords, passwordLengthMin } = this.#options;
    // A character is two units at most, and the whole may be a megabyte.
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

/** The change that switches authentication on, with a key for tokens. */
export function enabling(): AuthChange {
  return authChange("enable", { tokenKey: fromBytes(secretBytes(TOKEN_KEY_BYTES)) });
}

function tokenOf(metadata: CallContext["metadata"]): string | undefined {
  return (metadata.get("token") ?? metadata.get("authorization"))?.replace(/^Bearer /, "");
}
