/** Sends the write of the write dialog, and finds out what has happened to it. */

import { ApiError } from "../api.ts";
import type { Bytes } from "./model/bytes.ts";
import { compareAndSwap, readHistory, readKey, readRevision, type Stored } from "./requests.ts";

export type Outcome =
  /** The write was not sent, or was rejected and not applied. */
  | { readonly name: "failed"; readonly error: unknown }
  /** The key was changed by another write. `expected` is now its new version, and `previous` the one before. */
  | { readonly name: "conflict"; readonly previous: Stored | null }
  /** The write may or may not have been applied. With `isUnchanged`, a later read did not show it. */
  | { readonly name: "unknown"; readonly isUnchanged?: boolean; readonly error?: unknown }
  /** The key is already in the state that the write would produce. */
  | { readonly name: "matches" };

/** A write that was sent. */
interface Attempt {
  readonly value: Bytes | null;
  readonly isCreation: boolean;
  /** The revision of the version to replace. For a creation, a revision from before the attempt. */
  readonly since: number;
}

export interface KeyWrite {
  readonly key: Bytes;
  /** The version that the write replaces, or null if the key must not exist. */
  readonly expected: Stored | null;
  readonly note: string;
  /** The earlier attempts that may or may not have been applied. */
  readonly unconfirmed: readonly Attempt[];
}

/** The next step of the dialog, with the fields of the write that have changed. */
type Next = Partial<KeyWrite> & { readonly step: Outcome };

/**
 * Sends the write. Returns the next step, or undefined if the write was applied.
 *
 * A browser resends a request if a reused connection breaks, and the page sees only the last response. A rejection
 * therefore does not prove that the write was not applied. The key and its history do.
 */
export async function sendWrite(write: KeyWrite, value: Bytes | null): Promise<Next | undefined> {
  const { key, expected, note, unconfirmed } = write;
  const wasUnknown = unconfirmed.length > 0;
  let since: number;
  try {
    const next = await inspect(write, value);
    if (next !== undefined) return next;
    since = expected?.modRevision ?? (await readRevision(key));
  } catch (error) {
    return { step: { name: wasUnknown ? "unknown" : "failed", error } };
  }
  const sent = { unconfirmed: [...unconfirmed, { value, isCreation: expected === null, since }] };
  let rejection: ApiError | undefined;
  try {
    if (await compareAndSwap(key, expected, value, note)) return undefined;
  } catch (error) {
    if (!(error instanceof ApiError) || error.problem.outcome === "unknown")
      return { ...sent, step: { name: "unknown", error } };
    rejection = error;
  }
  const next = await checkWrite({ ...write, ...sent }, value);
  if (next.step.name !== "unknown" || !next.step.isUnchanged) return { ...sent, ...next };
  if (rejection !== undefined && appliesToEveryCopy(rejection) && !wasUnknown)
    return { step: { name: "failed", error: rejection } };
  return { ...sent, step: { ...next.step, error: rejection } };
}

/** Reads the key after an attempt that was not confirmed, and returns the next step. */
export async function checkWrite(write: KeyWrite, value: Bytes | null): Promise<Next> {
  try {
    return (await inspect(write, value)) ?? { step: { name: "unknown", isUnchanged: true } };
  } catch (error) {
    return { step: { name: "unknown", error } };
  }
}

/** An overloaded or unavailable member can reject a resent copy while the first one is still in progress. */
function appliesToEveryCopy({ problem: { code, status } }: ApiError): boolean {
  return code === "quota-exceeded" || ![429, 503].includes(status);
}

/** Reads the key. Returns the next step if the key is no longer as the write expects, and otherwise undefined. */
async function inspect(
  { key, expected, unconfirmed }: KeyWrite,
  value: Bytes | null,
): Promise<Next | undefined> {
  const current = await readKey(key);
  // A cluster that was restored from a snapshot can have another value at the same revision.
  if (current?.modRevision === expected?.modRevision && current?.value === expected?.value) return undefined;
  if ((current?.value ?? null) === value) return { step: { name: "matches" } };
  const areOpen = await Promise.all(unconfirmed.map((each) => mayBeInHistory(key, each).catch(() => true)));
  return {
    expected: current,
    unconfirmed: unconfirmed.filter((_, index) => areOpen[index]),
    step: { name: "conflict", previous: expected },
  };
}

/** Returns false if the history of a key that has changed proves that an attempt was not applied. */
async function mayBeInHistory(key: Bytes, { value, isCreation, since }: Attempt): Promise<boolean> {
  const { changes, next, gaps = [], excluded = [] } = await readHistory(key, undefined);
  const later = changes.filter(({ revision }) => revision > since);
  const isCutOff = next !== undefined && later.length === changes.length;
  if (later.length === 0 || isCutOff || excluded.length > 0 || gaps.some(({ to }) => to > since)) return true;
  // The attempt's condition allows it to be only a creation, or only the first change of the expected version.
  for (const { type, revision } of isCreation
    ? later.filter(({ version }) => version === 1)
    : later.slice(-1)) {
    const written = type === "delete" ? null : (await readKey(key, revision))?.value;
    if (written === value) return true;
  }
  return false;
}
