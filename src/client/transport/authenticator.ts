import { Metadata } from "@grpc/grpc-js";
import { decoder, encoder } from "../../codec/index.ts";
import { isTokenRefusal } from "../errors.ts";
import { CallFailure } from "./call-failure.ts";
import type { Connection } from "./connection.ts";

const authenticatePath = "/etcdserverpb.Auth/Authenticate";
/** (field 1 or 2 << 3) | length-delimited: the name and password of the request, the token of the response. */
const firstTag = 0x0a;
const secondTag = 0x12;

const authOffText = "etcdserver: authentication is not enabled";

interface Credentials {
  readonly name: string;
  readonly password: string;
}

/** The Writer fills messages from their end. */
const encodeAuthenticateRequest = encoder<Credentials>((writer, user) => {
  writer.text(secondTag, user.password);
  writer.text(firstTag, user.name);
});

const decodeAuthenticateToken = decoder((reader) => {
  let token = "";
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === secondTag) token = reader.text();
    else reader.skip(tag);
  }
  return token;
});

/** Gets a token for the user once, puts it on every call, and gets a new one when the server refuses it. */
export class Authenticator {
  readonly #user: Credentials | undefined;
  /** What calls carry; undefined while there is a user and no token. */
  #metadata: Metadata | undefined;
  /** Under way, for all calls at that member: one that is cut off does not answer, and the others do. */
  readonly #pending = new Map<Connection, Promise<Metadata>>();

  constructor(user: Credentials | undefined) {
    this.#user = user;
    if (user === undefined) this.#metadata = new Metadata();
  }

  /**
   * The metadata of a call; authenticates first when there is a user and no token yet.
   *
   * @param deadlineMs by performance.now()
   * @throws CallFailure, as of a call that was not sent
   */
  async metadata(connection: Connection, deadlineMs: number): Promise<Metadata> {
    if (this.#metadata !== undefined) return this.#metadata;
    const pending =
      this.#pending.get(connection) ??
      this.#authenticate(connection, deadlineMs, this.#user!).finally(() => this.#pending.delete(connection));
    this.#pending.set(connection, pending);
    return pending;
  }

  /**
   * Whether `failure`, of a call that carried `metadata`, says that its token no longer counts. The next call asks for
   * another, unless one has come since.
   */
  forgetIfStale(metadata: Metadata, failure: { readonly message: string }): boolean {
    if (this.#user === undefined || !isTokenRefusal(failure.message)) return false;
    if (this.#metadata === metadata) this.#metadata = undefined;
    return true;
  }

  async #authenticate(connection: Connection, deadlineMs: number, user: Credentials): Promise<Metadata> {
    const request = encodeAuthenticateRequest(user);
    try {
      const response = await connection.unary(
        authenticatePath,
        request,
        new Metadata(),
        deadlineMs,
        undefined,
      );
      const metadata = new Metadata();
      metadata.set("token", decodeAuthenticateToken(response));
      this.#metadata = metadata;
      return metadata;
    } catch (error) {
      if (!(error instanceof CallFailure)) throw error;
      // As etcd's own clients do: a user is no reason to fail where nobody needs one.
      if (error.message === authOffText) {
        this.#metadata = new Metadata();
        return this.#metadata;
      }
      throw new CallFailure(error.grpc, error.message, false);
    }
  }
}
