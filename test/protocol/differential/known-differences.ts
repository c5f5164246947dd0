/** The intentional differences between this project's gRPC server and `@grpc/grpc-js`. */

import type { CallPlan } from "./call-plan.ts";
import type { Difference } from "./outcome.ts";

/**
 * An intentional difference. It covers one field of the outcome, for matching plan names, and only if both
 * values (as JSON) match. Any other difference in the same call is still a failure.
 */
export interface KnownDifference {
  readonly reason: string;
  readonly plan: RegExp;
  readonly field: string;
  /** Matches the value from the reference transport. */
  readonly left: RegExp;
  /** Matches the value from the transport under test. */
  readonly right: RegExp;
}

/**
 * The differences for a content type that only grpc-js accepts, as [field, reference value, tested value].
 */
const rejectedTypeDifferences: readonly (readonly [string, RegExp, RegExp])[] = [
  ["caller.status", /^200$/, /^415$/],
  ["caller.grpcStatus", /^"(?:0|12)"$/, /^"3"$/],
  ["caller.grpcMessage", /^"/, /^"invalid gRPC request content-type /],
  ["caller.messages", /^\[/, /^\[\]$/],
  ["caller.isTrailersOnly", /^\(nothing\)$/, /^true$/],
  ["handler", /^\(nothing\)$/, /^not called$/],
  ["handler.timeout", /^"none"$/, /^\(nothing\)$/],
  ["handler.isPeerNamed", /^true$/, /^\(nothing\)$/],
  ["handler.metadata", /^\["content-type: application\/grpc(?:x|-web)/, /^\(nothing\)$/],
  ["handler.events", /"responded"\]$/, /^\(nothing\)$/],
];

export const knownDifferences: readonly KnownDifference[] = [
  ...rejectedTypeDifferences.map(([field, left, right]) => ({
    reason: "etcd rejects a content type that only starts with application/grpc; grpc-js accepts it",
    plan: /^content-type$/,
    field,
    left,
    right,
  })),
  {
    reason: "etcd responds with application/grpc; grpc-js always uses application/grpc+proto",
    plan: /./,
    field: "caller.contentType",
    left: /^"application\/grpc\+proto"$/,
    right: /^"application\/grpc"$/,
  },
  {
    reason: "a trailer informs the MetaStore client that a rejected write was not applied",
    plan: /failure|server stream/,
    field: "caller.trailers",
    left: /^\[(?:"content-type")?\]$/,
    right: /^\[(?:"content-type",)?"metastore-outcome"\]$/,
  },
  // The status is in the headers if the call has sent no message.
  ...["caller.headers", "caller.trailers"].map((field) => ({
    reason: "a trailer informs the MetaStore client that a rejected write was not applied",
    plan: /failure|server stream/,
    field,
    left: /^\(nothing\)$/,
    right: /^\["metastore-outcome: not-applied"\]$/,
  })),
  {
    reason: "etcd advertises no encodings, and responses are never compressed",
    plan: /./,
    field: "caller.headers",
    left: /^\["grpc-accept-encoding: identity,deflate,gzip","grpc-encoding: identity"\]$/,
    right: /^undefined$|^\(nothing\)$|^\[\]$/,
  },
  {
    reason: "a stream whose request is still open is closed after its response, as in grpc-go",
    plan: /./,
    field: "caller.isClosedByServer",
    left: /^false$/,
    right: /^true$/,
  },
  {
    reason: "a stream whose request is still open is reset with NO_ERROR after its response",
    plan: /./,
    field: "caller.resetCode",
    left: /^\(nothing\)$/,
    right: /^0$/,
  },
  {
    reason: "decompression errors use grpc-go's texts, which etcd's users know",
    plan: /compressed/,
    field: "caller.grpcMessage",
    left: /^"Received message compressed with unsupported encoding |^"Received message that decompresses to a size |^"Failed to decompress message"$/,
    right:
      /^"grpc: Decompressor is not installed for grpc-encoding |^"grpc: message after decompression larger |^"grpc: failed to decompress the received message"$/,
  },
  {
    reason: "trailing bytes that form no message are an error, as in grpc-go; grpc-js ignores them",
    plan: /^garbage after/,
    field: "caller.grpcStatus",
    left: /^"0"$/,
    right: /^"13"$/,
  },
  {
    reason: "trailing bytes that form no message are an error, as in grpc-go; grpc-js ignores them",
    plan: /^garbage after/,
    field: "caller.grpcMessage",
    left: /^""$/,
    right: /^"unexpected EOF"$/,
  },
  {
    reason: "trailing bytes that form no message are an error, as in grpc-go; grpc-js ignores them",
    plan: /^garbage after/,
    field: "handler.events",
    left: /"half-closed"/,
    right: /"cancelled"/,
  },
  {
    reason: "a path without a leading slash gets grpc-go's response; Node resets the stream",
    plan: /^unknown path$/,
    field: "caller.resetCode",
    left: /^1$/,
    right: /^0$/,
  },
  {
    reason: "a path without a leading slash gets grpc-go's response; Node resets the stream",
    plan: /^unknown path$/,
    field: "caller.status",
    left: /^\(nothing\)$/,
    right: /^200$/,
  },
  {
    reason: "a path without a leading slash gets grpc-go's response; Node resets the stream",
    plan: /^unknown path$/,
    field: "caller.contentType",
    left: /^\(nothing\)$/,
    right: /^"application\/grpc"$/,
  },
  {
    reason: "a path without a leading slash gets grpc-go's response; Node resets the stream",
    plan: /^unknown path$/,
    field: "caller.grpcStatus",
    left: /^\(nothing\)$/,
    right: /^"12"$/,
  },
  {
    reason: "a path without a leading slash gets grpc-go's response; Node resets the stream",
    plan: /^unknown path$/,
    field: "caller.grpcMessage",
    left: /^\(nothing\)$/,
    right: /^"malformed method name: /,
  },
  {
    reason: "a path without a leading slash gets grpc-go's response; Node resets the stream",
    plan: /^unknown path$/,
    field: "caller.isTrailersOnly",
    left: /^\(nothing\)$/,
    right: /^true$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "caller.status",
    left: /^200$/,
    right: /^\(nothing\)$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "caller.contentType",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "caller.headers",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "caller.grpcStatus",
    left: /^"0"$/,
    right: /^\(nothing\)$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "caller.grpcMessage",
    left: /^""$/,
    right: /^\(nothing\)$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "caller.messages",
    left: /./,
    right: /^\[\]$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "caller.resetCode",
    left: /^0$/,
    right: /^11$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "handler.metadata",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "handler.timeout",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "handler.isPeerNamed",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "handler.events",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "headers are rejected as soon as they exceed the limit; Node counts their size differently",
    plan: /^metadata around the limit$/,
    field: "handler",
    left: /^\(nothing\)$/,
    right: /^not called$/,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "caller.grpcStatus",
    left: /./,
    right: /^"13"$/,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "caller.grpcMessage",
    left: /./,
    right: /^"Invalid grpc-timeout value /,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "caller.messages",
    left: /./,
    right: /^\[\]$/,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "caller.headers",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "handler.metadata",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "handler.timeout",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "handler.isPeerNamed",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "handler.events",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "caller.isTrailersOnly",
    left: /^\(nothing\)$/,
    right: /^true$/,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "handler",
    left: /^\(nothing\)$/,
    right: /^not called$/,
  },
  {
    reason: "CallContext.metadata has the first value of a repeated key; Node joins the values",
    plan: /./,
    field: "handler.metadata",
    left: /(: [^,]*.*, |cookie: a=1; b=2)/,
    right: /: /,
  },
  {
    reason: "a message with the compressed flag but no encoding is rejected, as in grpc-go",
    plan: /^compressed/,
    field: "caller.grpcStatus",
    left: /^"0"$/,
    right: /^"13"$/,
  },
  {
    reason: "a message with the compressed flag but no encoding is rejected, as in grpc-go",
    plan: /^compressed/,
    field: "caller.grpcMessage",
    left: /^""$/,
    right: /^"grpc: compressed flag set with identity or empty encoding"$/,
  },
  {
    reason: "a message with the compressed flag but no encoding is rejected, as in grpc-go",
    plan: /^compressed/,
    field: "caller.isTrailersOnly",
    left: /^\(nothing\)$/,
    right: /^true$/,
  },
  {
    reason: "a message with the compressed flag but no encoding is rejected, as in grpc-go",
    plan: /^compressed/,
    field: "caller.messages",
    left: /./,
    right: /^\[\]$/,
  },
  {
    reason: "a message with the compressed flag but no encoding is rejected, as in grpc-go",
    plan: /^compressed/,
    field: "handler.events",
    left: /message/,
    right: /^\["cancelled"\]$|^\(nothing\)$/,
  },
  {
    reason: "a message with the compressed flag but no encoding is rejected, as in grpc-go",
    plan: /^compressed/,
    field: "handler.metadata",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "a message with the compressed flag but no encoding is rejected, as in grpc-go",
    plan: /^compressed/,
    field: "handler.timeout",
    left: /^"none"$/,
    right: /^\(nothing\)$/,
  },
  {
    reason: "a message with the compressed flag but no encoding is rejected, as in grpc-go",
    plan: /^compressed/,
    field: "handler.isPeerNamed",
    left: /^true$/,
    right: /^\(nothing\)$/,
  },
  {
    reason: "a message with the compressed flag but no encoding is rejected, as in grpc-go",
    plan: /^compressed/,
    field: "handler",
    left: /^\(nothing\)$/,
    right: /^not called$/,
  },
  {
    reason: "a truncated message is an error, as in grpc-go; grpc-js ignores it",
    plan: /^truncated message/,
    field: "caller.grpcStatus",
    left: /^"0"$/,
    right: /^"13"$/,
  },
  {
    reason: "a truncated message is an error, as in grpc-go; grpc-js ignores it",
    plan: /^truncated message/,
    field: "caller.grpcMessage",
    left: /^""$/,
    right: /^"unexpected EOF"$/,
  },
  {
    reason: "a truncated message is an error, as in grpc-go; grpc-js ignores it",
    plan: /^truncated message/,
    field: "handler.events",
    left: /"half-closed"/,
    right: /"cancelled"/,
  },
  {
    reason: "a malformed timeout is rejected, as in grpc-go; grpc-js parses it leniently",
    plan: /^(distant|malformed) timeout$/,
    field: "handler.timeout",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "a gRPC call with the method HEAD gets a normal response; Node omits the body",
    plan: /^method$/,
    field: "caller.isTrailersOnly",
    left: /^true$/,
    right: /^\(nothing\)$/,
  },
  {
    reason: "Node's client treats the body of a response to HEAD as a protocol error",
    plan: /^method$/,
    field: "caller.resetCode",
    left: /^0$/,
    right: /^[12]$/,
  },
  {
    reason: "a reset with NO_ERROR cancels the call; on Node 26, grpc-js takes it for the end of the request",
    plan: /^reset after a stream's first response$/,
    field: "handler.events",
    left: /^\["message \w+","half-closed","ended"\]$/,
    right: /^\["message \w+","cancelled"\]$/,
  },
  {
    reason: "a rejection races with the client's reset; grpc-js sends it one event-loop iteration later",
    plan: /^\/etcdserverpb\.Watch\/Watch$/,
    field: "caller.status",
    left: /^\(nothing\)$/,
    right: /^200$/,
  },
  {
    reason: "a rejection races with the client's reset; grpc-js sends it one event-loop iteration later",
    plan: /^\/etcdserverpb\.Watch\/Watch$/,
    field: "caller.contentType",
    left: /^\(nothing\)$/,
    right: /^"application\/grpc"$/,
  },
  {
    reason: "a rejection races with the client's reset; grpc-js sends it one event-loop iteration later",
    plan: /^\/etcdserverpb\.Watch\/Watch$/,
    field: "caller.grpcStatus",
    left: /^\(nothing\)$/,
    right: /^"3"$/,
  },
  {
    reason: "a rejection races with the client's reset; grpc-js sends it one event-loop iteration later",
    plan: /^\/etcdserverpb\.Watch\/Watch$/,
    field: "caller.grpcMessage",
    left: /^\(nothing\)$/,
    right: /^"etcdserver: invalid client api version"$/,
  },
  {
    reason: "a rejection races with the client's reset; grpc-js sends it one event-loop iteration later",
    plan: /^\/etcdserverpb\.Watch\/Watch$/,
    field: "caller.isTrailersOnly",
    left: /^\(nothing\)$/,
    right: /^true$/,
  },
  {
    reason: "grpc-js may call the handler of an already reset stream and never cancel it",
    plan: /^immediate reset$/,
    field: "handler",
    left: /^\(nothing\)$/,
    right: /^not called, or cancelled$/,
  },
  {
    reason: "grpc-js may call the handler of an already reset stream and never cancel it",
    plan: /^immediate reset$/,
    field: "handler.timeout",
    left: /^"none"$/,
    right: /^\(nothing\)$/,
  },
  {
    reason: "grpc-js may call the handler of an already reset stream and never cancel it",
    plan: /^immediate reset$/,
    field: "handler.metadata",
    left: /./,
    right: /^\(nothing\)$/,
  },
  {
    reason: "grpc-js may call the handler of an already reset stream and never cancel it",
    plan: /^immediate reset$/,
    field: "handler.isPeerNamed",
    left: /^true$/,
    right: /^\(nothing\)$/,
  },
  {
    reason: "grpc-js may call the handler of an already reset stream and never cancel it",
    plan: /^immediate reset$/,
    field: "handler.events",
    left: /"never ended"/,
    right: /^\(nothing\)$/,
  },
];

/** Returns the entry that covers `difference`, or undefined. */
export function findKnownDifference(
  plan: CallPlan,
  difference: Difference,
  table: readonly KnownDifference[] = knownDifferences,
): KnownDifference | undefined {
  return table.find(
    (entry) =>
      entry.field === difference.field &&
      entry.plan.test(plan.name) &&
      entry.left.test(difference.left) &&
      entry.right.test(difference.right),
  );
}
