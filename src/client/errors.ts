/**
 * The client's error classes, and the rules that decide whether a failed request may have been applied and
 * whether it can be retried.
 */

import { brand } from "../lib/brand.ts";
import { type ErrorName, errorTable, type GrpcCode, grpcCode } from "../lib/errors.ts";
import { findDiscontinuity, type TimelinePoint } from "../lib/timeline.ts";

/** The canonical names of the gRPC status codes. */
const statusNames = {
  [grpcCode.ok]: "OK",
  [grpcCode.canceled]: "CANCELLED",
  [grpcCode.unknown]: "UNKNOWN",
  [grpcCode.invalidArgument]: "INVALID_ARGUMENT",
  [grpcCode.deadlineExceeded]: "DEADLINE_EXCEEDED",
  [grpcCode.notFound]: "NOT_FOUND",
  [grpcCode.alreadyExists]: "ALREADY_EXISTS",
  [grpcCode.permissionDenied]: "PERMISSION_DENIED",
  [grpcCode.resourceExhausted]: "RESOURCE_EXHAUSTED",
  [grpcCode.failedPrecondition]: "FAILED_PRECONDITION",
  [grpcCode.aborted]: "ABORTED",
  [grpcCode.outOfRange]: "OUT_OF_RANGE",
  [grpcCode.unimplemented]: "UNIMPLEMENTED",
  [grpcCode.internal]: "INTERNAL",
  [grpcCode.unavailable]: "UNAVAILABLE",
  [grpcCode.dataLoss]: "DATA_LOSS",
  [grpcCode.unauthenticated]: "UNAUTHENTICATED",
} as const satisfies Record<GrpcCode, string>;
/**
 * The name of a gRPC status code, such as `"UNAVAILABLE"`.
 *
 * @useDeclaredType
 */
export type StatusName = (typeof statusNames)[GrpcCode];

/**
 * The effect of a failed call on the store.
 *
 * - `"not-applied"`: the call changed nothing.
 * - `"unknown"`: the request may have been applied, or may still be applied. Read the current state before
 *   writing again.
 */
export type Outcome = "not-applied" | "unknown";

/**
 * The cause of a failure that has no `etcdCode`, because the client or the network caused it.
 *
 * - `"readOnly"`: the client has the option `readOnly`, and did not send the write.
 * - `"requestTooLarge"`: the request exceeds the server's gRPC message size limit.
 * - `"connectionRefused"`, `"noRoute"`, `"connectTimeout"`: no connection was established.
 * - `"unknownHost"`, `"lookupFailed"`: the host name does not exist, or could not be resolved at the moment.
 * - `"connectionClosed"`, `"connectionSilent"`: the server closed the connection, or stopped responding on it.
 * - `"noCredentials"`: the function for the option `tls` or `user.password` has failed and has never returned a value.
 * - `"mixedEndpoints"`: the client's endpoints belong to different clusters or timelines.
 * - `"connectionFailed"`: any other failure of the connection, such as a failed TLS handshake.
 */
export type FailureReason =
  | "readOnly"
  | "requestTooLarge"
  | "connectionRefused"
  | "noRoute"
  | "connectTimeout"
  | "unknownHost"
  | "lookupFailed"
  | "connectionClosed"
  | "connectionSilent"
  | "noCredentials"
  | "mixedEndpoints"
  | "connectionFailed";

/** The arguments of the {@link MetaStoreError} constructor. */
export interface MetaStoreErrorFields {
  /** The numeric gRPC status code. */
  readonly grpc: number;
  /** The error text from the server or the transport. */
  readonly message: string;
  /** The server's address, such as `host:port`. It is empty if no server was involved. */
  readonly endpoint: string;
  /**
   * The effect of the call on the store.
   *
   * @defaultValue `"not-applied"`
   */
  readonly outcome?: Outcome;
  /** The underlying error, if any. */
  readonly cause?: unknown;
  /** The method that failed, such as `"put"`. The error's message then starts with the method and the key. */
  readonly operation?: string | undefined;
  /** The key that the method was called with, including the prefix of any namespace. */
  readonly key?: string | undefined;
}

/**
 * The error for any failed call, watch or keep-alive. Identify it by `etcdCode` if that is set, and otherwise
 * by `code`.
 *
 * @example
 * ```ts
 * try {
 *   await client.put("services/api", "10.0.0.1:80", { lease: 12345n });
 * } catch (error) {
 *   if (!(error instanceof MetaStoreError)) throw error;
 *   console.log(error.code, error.etcdCode, error.outcome); // => NOT_FOUND leaseNotFound not-applied
 * }
 * ```
 */
export class MetaStoreError extends Error {
  /** The name of the error class. */
  override readonly name: string = "MetaStoreError";
  /** The gRPC status of the failure. */
  readonly code: StatusName;
  /**
   * The name of the server's error, such as `"leaseNotFound"`. Undefined for transport failures and
   * unrecognized error texts.
   */
  readonly etcdCode: ErrorName | undefined;
  /** The cause of a failure in the client or the network, such as `"connectionRefused"`. Otherwise undefined. */
  readonly reason: FailureReason | undefined;
  /**
   * The address, such as `host:port`, of the server that responded or could not be reached. It is empty if no
   * server was involved.
   */
  readonly endpoint: string;
  /** Whether the failed call may have changed the store. */
  readonly outcome: Outcome;
  /**
   * True if the call certainly changed nothing and the failure is temporary, so that it is safe and useful to
   * repeat the call.
   */
  readonly retryable: boolean;
  /**
   * The method that failed, such as `"put"` or `"lock"`. It is undefined for the low-level API, such as
   * `kv.put()`, which passes on the server's messages unchanged.
   */
  readonly operation: string | undefined;
  /**
   * The key, prefix or lock name that `operation` was called with, including the prefix of any namespace.
   */
  readonly key: string | undefined;
  readonly #fields: MetaStoreErrorFields;

  /**
   * Creates an error. Applications need this only to simulate failures in tests.
   *
   * @param fields - The status, text and origin of the error.
   */
  constructor(fields: MetaStoreErrorFields) {
    const subject = fields.key ? `${fields.operation} ${JSON.stringify(fields.key)}` : fields.operation;
    const place = fields.endpoint && isMemberUnavailable(fields.grpc) ? ` (endpoint ${fields.endpoint})` : "";
    const message = fields.operation === undefined ? fields.message : `${subject}: ${fields.message}${place}`;
    super(message, fields.cause === undefined ? undefined : { cause: fields.cause });
    this.#fields = fields;
    this.operation = fields.operation;
    this.key = fields.key;
    this.code = statusNames[fields.grpc as GrpcCode] ?? "UNKNOWN";
    this.etcdCode = errorNameOf(fields.message);
    this.reason = reasonOf(fields.grpc, fields.message);
    this.endpoint = fields.endpoint;
    this.outcome = fields.outcome ?? "not-applied";
    this.retryable = this.outcome === "not-applied" && isRetryable(fields.grpc, fields.message);
  }

  /** @internal True if the time ran out before the server responded. That does not show whether the server is running. */
  get hasTimedOut(): boolean {
    return this.code === "DEADLINE_EXCEEDED" || this.reason === "connectTimeout";
  }

  /** @internal Returns a copy of this error in which some fields are replaced. */
  with(changes: Partial<MetaStoreErrorFields>): MetaStoreError {
    return createError({ ...this.#fields, ...changes });
  }
}
brand(MetaStoreError, "MetaStoreError");

/**
 * The error for a write that failed in a way that leaves its outcome unknown, such as a timeout. The write may
 * have been applied, or may still be applied. The client retries such a write only if repeating it is harmless,
 * as for the revocation of a {@link Lease}. Read the current state before writing again.
 */
export class OutcomeUnknownError extends MetaStoreError {
  /** Always `"OutcomeUnknownError"`. */
  override readonly name = "OutcomeUnknownError";

  /**
   * Creates an error. Applications need this only to simulate failures in tests.
   *
   * @param fields - The status, text and origin of the error.
   */
  constructor(fields: Omit<MetaStoreErrorFields, "outcome">) {
    super({ ...fields, outcome: "unknown" });
  }
}
brand(OutcomeUnknownError, "OutcomeUnknownError");

/**
 * The error for a write that needs an existing key: {@link View.update} without `initial`, or a put with `keepLease` or
 * `ignoreValue`. Nothing was written. If the server has rejected a put, `etcdCode` is `"keyNotFound"`.
 */
export class NotFoundError extends MetaStoreError {
  /** Always `"NotFoundError"`. */
  override readonly name = "NotFoundError";

  /** @internal Creates the error for a key that does not exist. */
  constructor(fields: MetaStoreErrorFields) {
    super(fields);
    // The advice is appended afterwards, because `etcdCode` is derived from the server's exact text.
    if (this.etcdCode === "keyNotFound" && this.operation !== undefined)
      this.message += "; keepLease needs an existing key, so to create it, put it with lease or ttl instead";
  }
}
brand(NotFoundError, "NotFoundError");

/** Returns an error of the most specific class for a failed call. */
export function createError(fields: MetaStoreErrorFields): MetaStoreError {
  if (fields.outcome === "unknown") return new OutcomeUnknownError(fields);
  if (fields.message === errorTable.keyNotFound.text) return new NotFoundError(fields);
  const isCompacted = fields.message === errorTable.compacted.text;
  return isCompacted ? new CompactedError(0, fields.endpoint, fields) : new MetaStoreError(fields);
}

/**
 * Returns a copy of a MetaStoreError with the operation and the key added. An error that already names an
 * operation, and an error that is not a MetaStoreError, are returned unchanged.
 */
export function inContext(error: unknown, operation: string, key: () => string): unknown {
  const isLowLevel = error instanceof MetaStoreError && error.operation === undefined;
  return isLowLevel ? error.with({ operation, key: key() }) : error;
}

export const mixedEndpointsText = "the endpoints belong to different clusters or timelines";

const readOnlyText = "the client is read-only";

/** Returns the error for a write that a client with the `readOnly` option rejects. */
export function readOnlyError(): MetaStoreError {
  return new MetaStoreError({ grpc: grpcCode.permissionDenied, message: readOnlyText, endpoint: "" });
}

export const closedText = "the client is closed";

/** Returns the error for a call that is made after the client has begun to close. */
export function closedError(): MetaStoreError {
  return new MetaStoreError({ grpc: grpcCode.canceled, message: closedText, endpoint: "" });
}

/**
 * The error for a watch or a read that needs revisions which the store no longer has, because they were compacted or
 * because the cluster has begun a new timeline. In both cases, read the current state again and continue from its
 * revision. It is also the error for a time before the retained history. The `etcdCode` is always `"compacted"`.
 */
export class CompactedError extends MetaStoreError {
  /** Always `"CompactedError"`. */
  override readonly name = "CompactedError";
  /** Always `"compacted"`. */
  override readonly etcdCode = "compacted";
  /** The oldest revision that can still be watched. It is 0 if it is unknown: after a read at a revision, and in a new timeline. */
  readonly compactRevision: number;
  /**
   * True if the client has found that the cluster was restored, recovered or created again. Changes that the
   * application has seen may then be undone. A restore also compacts the store, which is all that a read may report.
   */
  readonly isNewTimeline: boolean;
  /** After a read at a time, the earliest time at which the store can be read. Otherwise, or if unknown, undefined. */
  readonly oldestTime: Date | undefined;
  /** @internal True if the call asked for a time instead of a revision. */
  readonly isForTime: boolean;
  /** True if a restore has discarded the writes of the requested time. Earlier times can still be read. */
  readonly isDiscarded: boolean;
  /** @internal The prefix that the change log leaves out, if that is why the read has failed. */
  readonly excludedPrefix: string | undefined;
  /** @internal The key whose value the change log has thinned, if that is why the read has failed. */
  readonly thinnedKey: string | undefined;
  /** @internal True if the value of `thinnedKey` has been erased. */
  readonly isErased: boolean;
  /** @internal True if the read has failed because the user was given the keys only at `compactRevision`. */
  readonly isBeforeGrant: boolean;
  readonly #details: Partial<MetaStoreErrorFields>;

  /**
   * Creates an error. Applications need this only to simulate failures in tests.
   *
   * @param compactRevision - The oldest revision that can still be watched.
   * @param endpoint - The server's address as `host:port`.
   * @param details - Further fields.
   */
  constructor(
    compactRevision: number,
    endpoint: string,
    details: Partial<MetaStoreErrorFields> & {
      isNewTimeline?: boolean;
      isForTime?: boolean;
      isDiscarded?: boolean;
      excludedPrefix?: string;
      thinnedKey?: string;
      isErased?: boolean | undefined;
      /** @internal */
      isBeforeGrant?: boolean | undefined;
      oldestTime?: Date | undefined;
    } = {},
  ) {
    const { grpc, text } = errorTable.compacted;
    super({ grpc, message: text, endpoint, ...details });
    this.compactRevision = compactRevision;
    this.isNewTimeline = details.isNewTimeline ?? false;
    this.isForTime = details.isForTime ?? false;
    this.isDiscarded = details.isDiscarded ?? false;
    this.excludedPrefix = details.excludedPrefix;
    this.thinnedKey = details.thinnedKey;
    this.isErased = details.isErased ?? false;
    this.isBeforeGrant = details.isBeforeGrant ?? false;
    this.oldestTime = details.oldestTime;
    this.#details = details;
  }

  /** @internal Returns a copy of this error in which some fields are replaced. */
  override with(changes: Partial<MetaStoreErrorFields>): MetaStoreError {
    // Naming the class here would make the bundler rename it.
    return new (this.constructor as typeof CompactedError)(this.compactRevision, this.endpoint, {
      ...this.#details,
      ...changes,
    });
  }
}
brand(CompactedError, "CompactedError");

/** Returns the error for a store that does not continue what the client has seen. `evidence` says how that shows. */
export function replacedError(evidence: string, endpoint = ""): CompactedError {
  const message = `the cluster was restored or replaced: ${evidence}; read the current state again`;
  return new CompactedError(0, endpoint, { message, isNewTimeline: true });
}

/**
 * Returns the error for two response headers of different clusters or timelines, and otherwise undefined. It ignores the
 * revisions, because a lagging member may have sent the later header.
 */
export function discontinuityError(
  earlier: Omit<TimelinePoint, "revision"> | undefined,
  later: TimelinePoint | undefined,
  endpoint = "",
): CompactedError | undefined {
  if (earlier === undefined || later === undefined) return undefined;
  const found = findDiscontinuity({ ...earlier, revision: 0 }, later);
  if (found === undefined) return undefined;
  const evidence =
    found === "timeline"
      ? `its timeline is ${later.timelineId} instead of ${earlier.timelineId}`
      : `its ID is ${later.clusterId.toString(16)} instead of ${earlier.clusterId.toString(16)}`;
  return replacedError(evidence, endpoint);
}

/** The error with which MetaStore cancels a watch if the events of one revision do not fit in a response. */
export class RevisionTooLargeError extends MetaStoreError {
  readonly revision: number;

  constructor(revision: number, message: string, endpoint: string) {
    super({ grpc: grpcCode.canceled, message, endpoint });
    this.revision = revision;
  }
}

const namesByText = new Map<string, ErrorName>(
  (Object.keys(errorTable) as ErrorName[]).map((name) => [errorTable[name].text, name]),
);

/** The errors whose text is followed by details. */
const detailedNames: readonly ErrorName[] = ["quotaExceeded", "quotaInvalid", "quotaOverlap"];

/**
 * Returns the name of the server error with this text. As in etcd's clients, the text identifies the error.
 */
function errorNameOf(message: string): ErrorName | undefined {
  return (
    namesByText.get(message) ?? detailedNames.find((name) => message.startsWith(`${errorTable[name].text}: `))
  );
}

/** The texts with which Node, grpc-js and the client's transport report a failed connection. */
const connectionTexts: readonly (readonly [RegExp, FailureReason])[] = [
  [/^the function in the option /, "noCredentials"],
  [/ECONNREFUSED/, "connectionRefused"],
  [/ENOTFOUND|Name resolution failed/, "unknownHost"],
  [/EAI_AGAIN/, "lookupFailed"],
  [/ECONNRESET|reset the call|Connection dropped/, "connectionClosed"],
  [
    /ETIMEDOUT|no connection within|connection attempt timed out|had not accepted the connection/,
    "connectTimeout",
  ],
  [/the server stopped responding/, "connectionSilent"],
  [/EHOSTUNREACH|ENETUNREACH/, "noRoute"],
];

/** Returns the cause of a failure that no server reported with one of etcd's errors. Only the text identifies it. */
export function reasonOf(grpc: number, message: string): FailureReason | undefined {
  if (grpc === grpcCode.permissionDenied && message === readOnlyText) return "readOnly";
  if (grpc === grpcCode.resourceExhausted && oversizedRequest.test(message)) return "requestTooLarge";
  if (message.startsWith(mixedEndpointsText)) return "mixedEndpoints";
  if (grpc !== grpcCode.unavailable || message.startsWith("etcdserver:")) return undefined;
  return connectionTexts.find(([text]) => text.test(message))?.[1] ?? "connectionFailed";
}

const tokenTexts = new Set([
  "etcdserver: invalid auth token",
  "etcdserver: revision of auth store is old",
  "etcdserver: user name is empty",
]);

/**
 * Returns true if the status suggests that the member is down or partitioned, so that the next call should
 * try another one.
 */
export function isMemberUnavailable(grpc: number): boolean {
  return grpc === grpcCode.unavailable || grpc === grpcCode.deadlineExceeded;
}

/**
 * Returns true if the error text says that the auth token is missing, invalid or outdated, so that
 * authenticating again can help.
 */
export function isTokenRejection(message: string): boolean {
  return tokenTexts.has(message);
}

/**
 * Errors that prove that a write was not applied, because the server returns them before it changes anything.
 * The "no space" error is not listed, because etcd also returns it for some writes that it has applied.
 * MetaStore never applies such writes, and says so in a gRPC trailer.
 */
const rejectedBeforeProposal = new Set<ErrorName>([
  "tooManyRequests",
  "quotaExceeded",
  "notLeader",
  "memberNotEnoughStarted",
  "unhealthy",
]);
/**
 * Matches the error text for a request that exceeds the gRPC message size limit. The server rejects such a
 * request without processing it.
 */
const oversizedRequest = /received message larger than max/i;
/**
 * Status codes that mean that the server examined the request and rejected it. Other codes, such as those for
 * a timeout or a lost connection, do not prove that a write was not applied.
 */
const rejectionCodes = new Set<number>([
  grpcCode.invalidArgument,
  grpcCode.notFound,
  grpcCode.alreadyExists,
  grpcCode.permissionDenied,
  grpcCode.failedPrecondition,
  grpcCode.outOfRange,
  grpcCode.unimplemented,
  grpcCode.unauthenticated,
]);

/** Returns the outcome of a write that was sent and then failed with this status code and text. */
export function outcomeOfWrite(grpc: number, message: string): Outcome {
  const name = errorNameOf(message);
  if (name !== undefined && rejectedBeforeProposal.has(name)) return "not-applied";
  if (reasonOf(grpc, message) === "requestTooLarge") return "not-applied";
  return rejectionCodes.has(grpc) ? "not-applied" : "unknown";
}

const rejectionNames = new Set<StatusName>([...rejectionCodes].map((code) => statusNames[code as GrpcCode]));

/**
 * Returns true if the error's status code means that the server examined the request and rejected it, as
 * opposed to a timeout or a lost connection.
 */
export function isRejection({ code }: MetaStoreError): boolean {
  return rejectionNames.has(code);
}

/** Returns true if the failure is temporary, so that the same request may succeed later. */
function isRetryable(grpc: number, message: string): boolean {
  if (errorNameOf(message) === "tooManyRequests") return true;
  return grpc === grpcCode.unavailable || grpc === grpcCode.deadlineExceeded || grpc === grpcCode.aborted;
}

/** Returns true if the server lacks the method that was called, as etcd lacks those of MetaStore. */
export function isUnimplemented(error: unknown): error is MetaStoreError {
  return error instanceof MetaStoreError && error.code === "UNIMPLEMENTED";
}
