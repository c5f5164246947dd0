/** Constants and random building blocks that the generators of call plans share. */

import { errorTable } from "../../../src/lib/errors.ts";
import type { Random } from "../random.ts";
import type { FailureSpec, PourSpec } from "../synthetic-methods.ts";
import type { Step } from "./call-plan.ts";

/** The size limits of both transports. Some plans test values around them. */
export const sizeLimits = { messageBytesMax: 65_536, headerBytesMax: 16_384 } as const;

export const grpcHeaders = { "content-type": "application/grpc", te: "trailers" } as const;

/** Returns a gRPC message with its length prefix. */
export function framed(message: Buffer, flag = 0, claimedLength = message.length): Buffer {
  const head = Buffer.alloc(5);
  head[0] = flag;
  head.writeUInt32BE(claimedLength, 1);
  return Buffer.concat([head, message]);
}

/** Splits `bytes` at random offsets. */
export function pieces(draw: Random, bytes: Buffer): Buffer[] {
  const cuts = Array.from({ length: draw.below(4) }, () => draw.below(bytes.length + 1)).sort(
    (a, b) => a - b,
  );
  const ends = [...cuts, bytes.length];
  return ends
    .map((end, at) => bytes.subarray(at === 0 ? 0 : ends[at - 1], end))
    .filter((piece) => piece.length > 0);
}

export function anyMessage(draw: Random): Buffer {
  if (draw.oneIn(12)) return Buffer.alloc(draw.between(1_000, 40_000), draw.below(256));
  return draw.bytes(draw.below(40));
}

/**
 * Returns steps that send a complete request body, either with END_STREAM or followed by an empty DATA frame
 * that has it.
 */
export function wholeBody(draw: Random, body: Buffer): Step[] {
  if (draw.oneIn(3)) return [{ do: "finish", bytes: body }];
  return [{ do: "send", pieces: pieces(draw, body) }, { do: "finish" }];
}

export const json = (spec: PourSpec | FailureSpec): Buffer => Buffer.from(JSON.stringify(spec));

const texts = [
  "",
  "plain",
  "100% sure, ü",
  "tab\tand\nline",
  "%41 %zz %",
  "# & ? = + ; ' \" < >",
  "日本語 😀",
  " spaces at both ends ",
  "\u007f\u0001 control",
  "x".repeat(3_000),
];

export function anyFailure(draw: Random): FailureSpec {
  switch (draw.below(4)) {
    case 0:
      return { kind: "row", row: draw.pick(Object.keys(errorTable) as (keyof typeof errorTable)[]) };
    case 1:
      return { kind: "unexpected", text: draw.pick(texts) };
    default:
      return { kind: "status", code: draw.between(1, 16), text: draw.pick(texts) };
  }
}

export function anyPour(draw: Random): PourSpec {
  const spec = { count: draw.below(30), bytes: draw.pick([0, 1, 100, 3_000]) };
  return draw.oneIn(4) ? { ...spec, failure: anyFailure(draw) } : spec;
}
