/** The errors of conditional writes and typed views. A call that fails with one has not changed any key. */

import { brand } from "../../lib/brand.ts";
import { grpcCode } from "../../lib/errors.ts";
import { MetaStoreError } from "../errors.ts";

/** The error for a conditional write whose key is not at the expected revision. Nothing was written. */
export class ConflictError extends MetaStoreError {
  /** The name of the error class. */
  override readonly name: string = "ConflictError";
  /** The revision of the key's latest change, or 0 if the key does not exist. */
  readonly revision: number;

  /** @internal Creates the error for a failed conditional write. `revision` is the key's actual mod revision. */
  constructor(operation: string, key: string, message: string, revision: number) {
    super({ grpc: grpcCode.failedPrecondition, message, endpoint: "", operation, key });
    this.revision = revision;
  }
}
brand(ConflictError, "ConflictError");

/** The error with which `create` fails if the key already exists. Nothing was written. */
export class ExistsError extends ConflictError {
  /** Always `"ExistsError"`. */
  override readonly name = "ExistsError";

  /** @internal Creates the error for a key that already exists, with its mod revision. */
  constructor(key: string, revision: number) {
    super("create", key, "the key already exists", revision);
  }
}
brand(ExistsError, "ExistsError");

/**
 * The error for a value that a {@link Codec} rejects, such as invalid JSON or an object that does not match
 * its schema. `key` names the key, and `cause` is the codec's error.
 */
export class InvalidValueError extends MetaStoreError {
  /** Always `"InvalidValueError"`. */
  override readonly name = "InvalidValueError";
  /**
   * The revision at which the invalid value was stored. It is undefined if the client rejected the value before
   * writing it.
   */
  readonly revision: number | undefined;

  /** @internal Creates the error for a value that could not be encoded or decoded. */
  constructor(operation: string, key: string, revision: number | undefined, cause: unknown) {
    const subject = revision === undefined ? "the new value" : `the value stored at revision ${revision}`;
    const message = `${subject} is invalid: ${(cause as Error | undefined)?.message ?? String(cause)}`;
    super({ grpc: grpcCode.invalidArgument, message, endpoint: "", operation, key, cause });
    this.revision = revision;
  }
}
brand(InvalidValueError, "InvalidValueError");
