/**
 * Checks that kube-controller-manager cannot delete restored objects again. Its controllers continue a deletion that has begun, and
 * its garbage collector remembers deleted owners until the process exits. See "The controller manager" in ../DESIGN.md.
 */

import {
  type Committed,
  type KeyCondition,
  type ManagerProblem,
  UndoError,
  type UndoStore,
} from "../../history/index.ts";
import type { ByteString } from "../../lib/text/byte-string.ts";
import type { ControllerManagerNeed } from "../../plan/index.ts";
import { exitDelayMs, leaseKeyOf, type ManagerLease, readLease } from "./controller-manager-lease.ts";

const POLL_MS = 500;
/** A pause renews its Lease this often, as a manager does. */
export const RENEWAL_MS = 2_000;
/** Keys that k3s has and RKE2, whose manager is a process of its own, does not. */
const K3S_KEYS = ["secrets/kube-system/k3s-serving", "leases/kube-system/k3s", "leases/kube-system/k3s-etcd"];

export interface Time {
  /** Returns monotonic time. */
  nowMs(): number;
  wallMs(): number;
  /** Resolves early if the signal is aborted. */
  sleep(delayMs: number, signal: AbortSignal): Promise<void>;
}

export const systemTime: Time = {
  nowMs: () => performance.now(),
  wallMs: () => Date.now(),
  sleep: (delayMs, signal) =>
    new Promise((resolve) => {
      const end = (): void => {
        clearTimeout(timer);
        signal.removeEventListener("abort", end);
        resolve();
      };
      const timer = setTimeout(end, signal.aborted ? 0 : delayMs);
      signal.addEventListener("abort", end);
    }),
};

/** Makes transactions depend on the Lease of a stopped manager. */
export interface LeaseGuard {
  /** @throws UndoError if the Lease has another holder. The transaction has then had no effect. */
  commit(send: (guard: KeyCondition) => Promise<Committed>): Promise<Committed>;
}

/** Why a plan may be written: the user's word, or a manager that is stopped. */
export type Clearance = "confirmed" | LeaseGuard;

export interface CheckOptions {
  /** True if the caller would pause a running manager. Waiting to see whether it runs would then only double the delay. */
  readonly prefersPause?: boolean | undefined;
  readonly stop: AbortSignal;
  readonly time?: Time | undefined;
  /** Called once if the Lease is not being renewed, with the remaining time to wait. */
  readonly onWait?: ((delayMs: number) => void) | undefined;
}

/**
 * Resolves if the manager is stopped. It writes nothing.
 * @throws UndoError with a {@link ManagerProblem} otherwise, or the reason of `options.stop`.
 */
export async function checkControllerManager(
  store: UndoStore,
  need: ControllerManagerNeed,
  options: CheckOptions,
): Promise<Clearance> {
  const lease = await readLease(store, leaseKeyOf(need.prefix));
  if (lease === undefined) throw managerError("unreadable");
  const state = (await isK3s(store, need.prefix, lease)) ? "embedded" : "running";
  if (lease.holder === "pause") {
    const next = await nextVersion(store, lease, 2 * RENEWAL_MS, options);
    throw managerError(next !== lease && next?.holder === "pause" ? "paused" : state);
  }
  if (options.prefersPause && state === "running" && lease.holder !== "user") throw managerError(state);
  if ((await nextVersion(store, lease, exitDelayMs(lease), options)) !== lease) throw managerError(state);
  return guardOn(lease);
}

const stateTexts: Record<ManagerProblem["state"], string> = {
  running: "kube-controller-manager is not stopped, and could delete the restored Kubernetes objects again",
  embedded:
    "kube-controller-manager could delete the restored Kubernetes objects again, and cannot be paused, because it is a part of the k3s server",
  unreadable:
    "kube-controller-manager could delete the restored Kubernetes objects again, and its state is unknown, because its Lease is missing or unreadable",
  paused: "another undo is pausing kube-controller-manager",
  lost: "the Lease of kube-controller-manager has changed, so the manager may be running again",
};

export function managerError(state: ManagerProblem["state"]): UndoError {
  return new UndoError({ kind: "controllerManager", state }, stateTexts[state]);
}

/** Returns whether a transaction has failed because of its guard. */
export function hasFailedGuard({ foundRevisions }: Committed, { modRevision }: KeyCondition): boolean {
  return foundRevisions !== undefined && foundRevisions.at(-1) !== modRevision;
}

function guardOn(lease: KeyCondition): LeaseGuard {
  return {
    async commit(send) {
      const result = await send(lease);
      if (hasFailedGuard(result, lease)) throw managerError("lost");
      return result;
    },
  };
}

/** Waits for a change of the Lease, and returns `lease` itself if there is none. Its `renewTime` is from another host's clock. */
async function nextVersion(
  store: UndoStore,
  lease: ManagerLease,
  timeoutMs: number,
  { stop, time = systemTime, onWait }: CheckOptions,
): Promise<ManagerLease | undefined> {
  const deadlineMs = time.nowMs() + timeoutMs;
  for (let sleptMs = 0; ; sleptMs += POLL_MS) {
    if (sleptMs === 2 * RENEWAL_MS) onWait?.(deadlineMs - time.nowMs());
    await time.sleep(POLL_MS, stop);
    stop.throwIfAborted();
    const isLast = time.nowMs() >= deadlineMs;
    const next = await readLease(store, lease.key);
    if (next?.modRevision !== lease.modRevision) return next;
    if (isLast) return lease;
  }
}

/** In k3s, a manager that loses its Lease ends the process that also runs etcd. */
async function isK3s(store: UndoStore, prefix: ByteString, { spec }: ManagerLease): Promise<boolean> {
  const keys = [`minions/${spec.holderIdentity?.split("_")[0]}`, ...K3S_KEYS];
  const [node, ...others] = await store.get(keys.map((key) => (prefix + key) as ByteString));
  return /v[\d.]+\+k3s\d/.test(node?.value ?? "") || others.some(Boolean);
}
