/** Runs the production peer handshake between simulated members, without sockets. */

import type { Clock } from "../../../src/lib/clock.ts";
import type { StopReason } from "../../../src/server/node/index.ts";
import { Admission } from "../../../src/server/peer/admission/admission.ts";
import { type PeerStatus, peerLimits } from "../../../src/server/peer/index.ts";
import { peerConfig } from "../../support/peer-config.ts";

/** Creates the production admission module for a simulated process, whose connections are never silent. */
export function createAdmission(options: {
  readonly id: bigint;
  readonly clusterId: bigint;
  readonly process: string;
  readonly clock: Pick<Clock, "nowMs">;
  readonly versionKnown: number;
  readonly status: () => PeerStatus;
  readonly isConnected: (peer: bigint) => boolean;
}): Admission {
  const { id, clusterId, isConnected, ...rest } = options;
  return new Admission({
    ...rest,
    identity: { memberId: id, clusterId },
    limits: peerLimits,
    serverVersion: "3.7.0",
    config: peerConfig(),
    hasPeerTls: false,
    isIdFromFlags: true,
    silenceMs: (peer) => (isConnected(peer) ? 0 : undefined),
  });
}

/**
 * Exchanges the handshakes of one connection attempt, as the socket transport does, and returns whether both ends accept.
 *
 * @param onStop is called for each end that must stop.
 */
export function shakeHands<T extends { readonly id: bigint; readonly admission: Admission }>(
  from: T,
  to: T,
  onStop: (member: T, reason: StopReason) => void,
): boolean {
  const verdict = to.admission.checkRequest(from.admission.handshakeFor(to.id), "member");
  const rejection = verdict.isAdmitted ? undefined : verdict;
  const response = to.admission.handshakeFor(from.id, rejection);
  const ownVerdict = from.admission.checkResponse(to.id, response, rejection?.status ?? 101, true);
  if (rejection?.stop !== undefined) onStop(to, rejection.stop);
  if (ownVerdict?.isAdmitted === false && ownVerdict.stop !== undefined) onStop(from, ownVerdict.stop);
  return ownVerdict?.isAdmitted === true;
}
