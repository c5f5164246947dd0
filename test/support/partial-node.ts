/**
 * A context for running one component of the node without the others. Tests of a whole member use the real
 * `MemberNode` instead.
 */

import { silentLogger } from "../../src/lib/logger.ts";
import { noMetrics } from "../../src/lib/metrics/metrics.ts";
import { defaultConfig } from "../../src/server/config/index.ts";
import type { MemberNode } from "../../src/server/node/index.ts";
import { SimClock } from "../simulation/environment/clock.ts";

type DeepPartial<T> = T extends ((...args: never[]) => unknown) | readonly unknown[]
  ? T
  : T extends object
    ? { -readonly [K in keyof T]?: DeepPartial<T[K]> }
    : T;

export type NodeParts = DeepPartial<MemberNode>;

/**
 * Completes `parts` with the id 1, the default settings, a simulated clock, a silent log and a Raft loop that does
 * nothing. It returns the same object, so a test can change a part later. Using a part that is missing throws a
 * TypeError.
 */
export function partialNode(parts: NodeParts): MemberNode {
  const defaults = defaultConfig();
  parts.settings = {
    ...defaults,
    ...parts.settings,
    memory: { ...defaults.memory, ...parts.settings?.memory },
  };
  parts.memberId ??= 1n;
  parts.requestTimeoutMs ??= 7_000;
  parts.clock ??= new SimClock();
  parts.log ??= silentLogger;
  parts.metrics ??= noMetrics;
  parts.raftLoop ??= { wake() {} };
  parts.archiveFeed ??= { isInUse: false, droppable: (index: number) => index };
  return parts as unknown as MemberNode;
}
