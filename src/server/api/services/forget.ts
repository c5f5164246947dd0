/** The server side of `History.Forget`, which proposes the command and then waits for the erasure on every reachable member. */

import { encodeForgetResponse, type ForgetRequest } from "../../../codec/index.ts";
import { EMPTY } from "../../../lib/bytes.ts";
import { grpcCode, RequestError, StatusError } from "../../../lib/errors.ts";
import { limits } from "../../../lib/limits.ts";
import { FIRST_REVISION } from "../../mvcc/index.ts";
import type { MemberNode } from "../../node/index.ts";
import { clusterVersionErasure, clusterVersionKeyErasure } from "../../state/index.ts";
import { completeHeader } from "../response-header.ts";
import type { CallContext } from "../transport/transport.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/** Timeout of one call to a peer. Rewriting a large database takes minutes, and a lost connection ends the call earlier. */
const PEER_CALL_MS = 3_600_000;
const RETRY_MS = 50;

export async function respondToForget(
  { node, operations }: ServiceContext,
  request: ForgetRequest,
  call: CallContext,
): Promise<Buffer> {
  if (request.revision < FIRST_REVISION)
    throw new StatusError(
      grpcCode.invalidArgument,
      `the revision to forget must be at least ${FIRST_REVISION}`,
    );
  const hasPatterns = request.patterns.length > 0;
  if (hasPatterns) await assertErasesKeys(node, request);
  const what = hasPatterns ? "old values of the keys" : "changes";
  // With this code, a client neither takes the command as rejected nor repeats it on another member.
  const incomplete = (reason: string): StatusError =>
    new StatusError(
      grpcCode.internal,
      `the cluster no longer returns the ${what} up to revision ${request.revision}, but ${reason}`,
    );
  const isSupported = await waitForClusterVersion(node, clusterVersionErasure);
  const response = await operations.propose<"forget">({ kind: "forget", request }, call);
  if (!isSupported)
    throw incomplete(
      "they stay on the disks until every member runs this release; finish the upgrade, and repeat the request",
    );
  const { erasureCount, membership } = node.state;
  const unreachableMembers: string[] = [];
  const failures: string[] = [];
  await Promise.all(
    membership.list().map(async ({ id, name }) => {
      const label = name || id.toString(16);
      const outcome = await waitForErasure(node, id, erasureCount, call);
      if (outcome === "unreachable") unreachableMembers.push(label);
      else if (outcome !== "erased")
        failures.push(`member ${label} could not erase them from its disk (${outcome.failure})`);
    }),
  );
  if (failures.length > 0)
    throw incomplete(
      `${failures.sort().join(", and ")}; repair the disk or free space on it, and repeat the request`,
    );
  return encodeForgetResponse({
    header: completeHeader(response, node).header,
    unreachableMembers: unreachableMembers.sort(),
  });
}

async function assertErasesKeys(node: MemberNode, { patterns }: ForgetRequest): Promise<void> {
  if (patterns.length > limits.changeFiltersMax || patterns.includes(EMPTY))
    throw new StatusError(
      grpcCode.invalidArgument,
      `a request to forget can have at most ${limits.changeFiltersMax} patterns, and none may be empty`,
    );
  const rejection = (reason: string): StatusError =>
    new StatusError(grpcCode.failedPrecondition, `nothing was erased, because ${reason}`);
  if (!node.changeLog.isEnabled)
    throw rejection(
      "this member has no change log, so the other keys would lose their history too; set --change-log-retention, or forget all keys",
    );
  if (!(await waitForClusterVersion(node, clusterVersionKeyErasure)))
    throw rejection(
      "not every member runs a release that can erase single keys; finish the upgrade, and repeat the request",
    );
}

/** Resolves with whether the cluster has a version. A new cluster raises its version a moment after it starts to serve. */
async function waitForClusterVersion(node: MemberNode, version: number): Promise<boolean> {
  const endMs = node.clock.nowMs() + node.settings.electionTimeoutMs;
  while (node.clusterVersion < version && node.clock.nowMs() < endMs) await pause(node);
  return node.clusterVersion >= version;
}

/** A member counts as unreachable once it has had no connection for an election timeout, so that a short interruption does not. */
async function waitForErasure(
  node: MemberNode,
  member: bigint,
  count: number,
  call: CallContext,
): Promise<"erased" | "unreachable" | { readonly failure: string }> {
  const { peerRpc, network, clock, settings } = node;
  let lostAtMs: number | undefined;
  for (;;) {
    try {
      const failure = await peerRpc.eraseOn(member, count, PEER_CALL_MS);
      return failure === undefined ? "erased" : { failure };
    } catch (error) {
      if (!(error instanceof RequestError) || node.isEnded || call.isAbandoned) throw error;
    }
    lostAtMs = network.connectedSinceMs(member) === undefined ? (lostAtMs ?? clock.nowMs()) : undefined;
    if (lostAtMs !== undefined && clock.nowMs() - lostAtMs >= settings.electionTimeoutMs)
      return "unreachable";
    await pause(node);
  }
}

function pause({ clock }: MemberNode): Promise<void> {
  return new Promise((resolve) => clock.after(RETRY_MS, resolve));
}
