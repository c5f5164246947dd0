/**
 * Reads and writes the Lease through which the instances of kube-controller-manager elect their leader. The protocol is that of
 * https://pkg.go.dev/k8s.io/client-go/tools/leaderelection.
 */

import type { HistoryStore, KeyCondition } from "../../history/index.ts";
import { type ApiObject, isJsonObject, loadDecoder } from "../../kubernetes/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";

/** The start of the holder's name during a pause. */
export const PAUSE_HOLDER = "metastore-undo-";
/** The default of the manager's `--leader-elect-lease-duration`. */
const DEFAULT_DURATION_SECONDS = 15;
/** A leader's renewal deadline is shorter than its Lease, but starts only with its next attempt to renew. */
const EXIT_MARGIN_SECONDS = 5;
/** The Lease of a pause lasts this much longer than that of the manager. A later pause finds the manager's duration from that. */
export const PAUSE_EXTRA_SECONDS = 15;

export interface LeaseSpec {
  readonly holderIdentity?: string;
  readonly leaseDurationSeconds?: number;
  readonly acquireTime?: string;
  readonly renewTime?: string;
}

export interface ManagerLease extends KeyCondition {
  readonly value: ByteString;
  readonly object: ApiObject;
  readonly spec: LeaseSpec;
  /** A "user" has stopped the managers by setting another holder with kubectl. */
  readonly holder: "manager" | "pause" | "user" | "none";
}

export function leaseKeyOf(prefix: ByteString): ByteString {
  return `${prefix}leases/kube-system/kube-controller-manager` as ByteString;
}

/** Returns undefined if the Lease is missing, encrypted or corrupt, or if the user may not read it. */
export async function readLease(store: HistoryStore, key: ByteString): Promise<ManagerLease | undefined> {
  const [version] = await store.get([key]).catch((error) => {
    if (store.failureOf(error).kind === "forbidden") return [];
    throw error;
  });
  if (version === undefined) return undefined;
  const { value, modRevision } = version;
  const stored = (await loadDecoder()).decode(value);
  if (stored.kind !== "object" || !isJsonObject(stored.object.spec)) return undefined;
  const spec: LeaseSpec = stored.object.spec;
  return { key, modRevision, value, object: stored.object, spec, holder: holderOf(spec) };
}

/** A manager calls itself HOST_UUID, with a new UUID in each process. */
function holderOf({ holderIdentity }: LeaseSpec): ManagerLease["holder"] {
  if (!holderIdentity) return "none";
  if (holderIdentity.startsWith(PAUSE_HOLDER)) return "pause";
  return holderIdentity.includes("_") ? "manager" : "user";
}

/** Returns the duration for which the managers take their Lease, as far as a Lease shows it. */
export function managerDurationSeconds({ holder, spec }: ManagerLease): number {
  const { leaseDurationSeconds = DEFAULT_DURATION_SECONDS } = spec;
  if (holder === "pause") return leaseDurationSeconds - PAUSE_EXTRA_SECONDS;
  return holder === "manager" ? leaseDurationSeconds : DEFAULT_DURATION_SECONDS;
}

/** Returns the time after its last renewal at which a leader has certainly exited. */
export function exitDelayMs(lease: ManagerLease): number {
  return 1_000 * (managerDurationSeconds(lease) + EXIT_MARGIN_SECONDS);
}

/** Returns the value of a Lease with other fields. kube-apiserver reads JSON, whichever encoding it writes. */
export function leaseValueWith({ object, spec }: ManagerLease, fields: LeaseSpec): ByteString {
  const json = JSON.stringify({ ...object, spec: { ...spec, ...fields } });
  return Array.from(new TextEncoder().encode(json), (byte) => String.fromCharCode(byte)).join(
    "",
  ) as ByteString;
}

/** Formats a time of a Lease. Kubernetes requires exactly six decimal places. */
export function microTime(timeMs: number): string {
  return new Date(timeMs).toISOString().replace("Z", "000Z");
}
