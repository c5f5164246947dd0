/** The errors of leases, locks and elections. */

import { brand } from "../../lib/brand.ts";
import { grpcCode } from "../../lib/errors.ts";
import { MetaStoreError } from "../errors.ts";

/** Why a lease or a lock is no longer held. */
export interface Loss {
  readonly message: string;
  /** The error, if any, from renewing the lease or from watching the lock's key. */
  readonly cause?: unknown;
}

/**
 * The error that reports that a {@link Lease} has ended or can no longer be relied on. It is the `reason` of
 * the lease's signal, and calls that need the lease reject with it.
 */
export class LeaseLostError extends MetaStoreError {
  /** Always `"LeaseLostError"`. */
  override readonly name = "LeaseLostError";

  /** @internal Creates the error for a lost lease. Only the client library calls this. */
  constructor(operation: string, key: string | undefined, { message, cause }: Loss) {
    super({ grpc: grpcCode.failedPrecondition, message, endpoint: "", operation, key, cause });
  }
}
brand(LeaseLostError, "LeaseLostError");

/**
 * The error that reports that a {@link Lock} or {@link Leadership} is no longer held. It is the `reason` of
 * the holder's signal, also during a shutdown. A fenced write that rejects with this error was not applied.
 */
export class LockLostError extends MetaStoreError {
  /** Always `"LockLostError"`. */
  override readonly name = "LockLostError";

  /** @internal Creates the error for a lost lock or leadership. Only the client library calls this. */
  constructor(operation: string, key: string | undefined, { message, cause }: Loss) {
    super({ grpc: grpcCode.failedPrecondition, message, endpoint: "", operation, key, cause });
  }
}
brand(LockLostError, "LockLostError");

/**
 * The error that reports that a lock or leadership was not acquired within {@link LockOptions.waitMs}. Its `cause`
 * is the last failure during the wait, if there was one.
 */
export class LockTimeoutError extends MetaStoreError {
  /** Always `"LockTimeoutError"`. */
  override readonly name = "LockTimeoutError";

  /**
   * @internal Creates the error for a wait for a lock or leadership that timed out. Only the client library
   * calls this.
   */
  constructor(operation: string, key: string, message: string, cause: unknown) {
    super({ grpc: grpcCode.deadlineExceeded, message, endpoint: "", operation, key, cause });
  }
}
brand(LockTimeoutError, "LockTimeoutError");

/** Returns true if the server has reported that a lease does not exist. */
export function isLeaseNotFound(error: unknown): boolean {
  return error instanceof MetaStoreError && error.etcdCode === "leaseNotFound";
}

/** Returns the error for an operation that was cancelled by a signal, or by closing its session. */
export function cancelledError(message: string, cause?: unknown): MetaStoreError {
  return new MetaStoreError({ grpc: grpcCode.canceled, message, endpoint: "", cause });
}
