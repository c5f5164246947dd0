/** Random calls to the synthetic methods with the `@grpc/grpc-js` client. */

import type { Random } from "../random.ts";
import { SYNTHETIC } from "../synthetic-methods.ts";
import type { ClientPlan } from "./call-plan.ts";
import { anyFailure, anyMessage, anyPour, json } from "./plan-parts.ts";

/** Returns a random call for the `@grpc/grpc-js` client. */
export function makeClientPlan(draw: Random): ClientPlan {
  const kind = draw.pick(["unary", "serverStream", "duplex"] as const);
  const base = {
    via: "grpc-js" as const,
    kind,
    isRace: false,
    usesStore: false,
    metadata: clientMetadata(draw),
    deadlineMs: draw.oneIn(3) ? 60_000 : undefined,
    cancelAt: undefined,
  };
  const at = (method: string): string => `${SYNTHETIC}/${method}`;
  if (draw.oneIn(8)) {
    const method = { unary: "Never", serverStream: "Silent", duplex: "Quiet" }[kind];
    const isCancelled = draw.oneIn(2);
    return {
      ...base,
      name: isCancelled ? "client that cancels" : "client whose deadline passes",
      path: at(method),
      messages: [draw.bytes(3)],
      deadlineMs: isCancelled ? undefined : 60,
      cancelAt: isCancelled ? "message" : undefined,
      // The client's own timer may reset the stream before the server's deadline passes. The handler sees a
      // cancellation either way.
      isRace: !isCancelled,
    };
  }
  if (draw.oneIn(8))
    return { ...base, name: "client and unknown method", path: at("Nothing"), messages: [draw.bytes(3)] };
  if (kind === "unary") {
    if (draw.oneIn(3)) {
      const path = at(draw.pick(["Fail", "FailLater"]));
      return { ...base, name: "client and failure", path, messages: [json(anyFailure(draw))] };
    }
    return {
      ...base,
      name: "client and echo",
      path: at(draw.pick(["Echo", "EchoLater"])),
      messages: [anyMessage(draw)],
    };
  }
  if (kind === "serverStream") {
    return { ...base, name: "client and server stream", path: at("Pour"), messages: [json(anyPour(draw))] };
  }
  const messages = Array.from({ length: draw.below(20) }, () => anyMessage(draw));
  return { ...base, name: "client and duplex", path: at(draw.pick(["Chat", "Paced"])), messages };
}

function clientMetadata(draw: Random): [string, string][] {
  return Array.from({ length: draw.below(4) }, (): [string, string] =>
    draw.pick([
      ["x-text", draw.text(20)],
      ["x-bytes-bin", draw.bytes(draw.below(12)).toString("latin1")],
      ["hasleader", "true"],
      ["X-Upper", "Case"],
    ]),
  );
}
