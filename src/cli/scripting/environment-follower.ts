/**
 * Keeps the environment of `run --restart` up to date. The watches only say when to read the prefixes again, because
 * the events of several watches do not add up to the state at one revision.
 */

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import type { KeyChange } from "../../client/index.ts";
import type { Environment } from "../../lib/settings.ts";
import type { Connected } from "../framework/connected.ts";
import { CommandError } from "../framework/errors/exit-codes.ts";
import type { Output } from "../framework/output/output.ts";
import { Debounce } from "./debounce.ts";

/** Time without a change after which a burst has ended, in milliseconds. */
const QUIET_MS = 1_000;
/** Maximum time that a change waits for the end of its burst, in milliseconds. */
const WAIT_MS_MAX = 10_000;
/** Time after which a rejected watch or a failed read is tried again, in milliseconds. */
const RETRY_MS = 2_000;

export interface FollowedPrefixes {
  readonly connected: Connected;
  readonly prefixes: readonly Buffer[];
  /** Returns the command's environment for the current keys. Rejects with a CommandError if they are unusable. */
  readonly read: () => Promise<Environment>;
  readonly out: Output;
}

/** Outlasts every failure of the cluster, because the command can keep running with the environment that it has. */
export class EnvironmentFollower implements Disposable {
  readonly #source: FollowedPrefixes;
  readonly #stopped = new AbortController();
  /** Emits "due" when a burst ends, and "read" when the prefixes have been read. */
  readonly #events = new EventTarget();
  readonly #debounce = new Debounce(QUIET_MS, WAIT_MS_MAX, () => this.#emit("due"));
  #latest: Environment;
  #hasUnreadChanges = false;
  /** The last problem that was reported, until a read succeeds. */
  #problem: string | undefined;

  constructor(source: FollowedPrefixes, first: Environment) {
    this.#source = source;
    this.#latest = first;
  }

  /** The last usable environment. */
  get latest(): Environment {
    return this.#latest;
  }

  /** Follows the prefixes until this object is disposed. */
  start(): void {
    const watches = this.#source.prefixes.map((prefix) => this.#watch(prefix));
    void Promise.all([...watches, this.#readAfterBursts()]).catch((error) => {
      if (!this.#stopped.signal.aborted) throw error;
    });
  }

  [Symbol.dispose](): void {
    this.#stopped.abort();
    this.#debounce.reset();
  }

  /** Resolves once `latest` differs from an environment. */
  async differsFrom(environment: Environment): Promise<void> {
    while (isDeepStrictEqual(this.#latest, environment)) await once(this.#events, "read");
  }

  async #watch(prefix: Buffer): Promise<void> {
    const { client, library } = this.#source.connected;
    const { signal } = this.#stopped;
    // The read that follows a failure reports it, unless another member responds in time.
    const onRetry = (): void => {
      if (!this.#hasUnreadChanges) this.#recordChange();
    };
    while (!signal.aborted) {
      const values = new Map<string, Buffer>();
      try {
        for await (const event of client.follow(library.prefix(prefix), { signal, onRetry }))
          if (event.type === "synced" || applyChange(values, event)) this.#recordChange();
      } catch (error) {
        this.#reportOutage(error);
      }
      await sleep(RETRY_MS, undefined, { signal });
    }
  }

  #recordChange(): void {
    if (this.#stopped.signal.aborted) return;
    this.#hasUnreadChanges = true;
    this.#debounce.recordChange();
  }

  async #readAfterBursts(): Promise<void> {
    const { signal } = this.#stopped;
    while (!signal.aborted) {
      while (!this.#hasUnreadChanges || this.#debounce.isWaiting) await once(this.#events, "due", { signal });
      this.#hasUnreadChanges = false;
      this.#debounce.reset();
      try {
        this.#accept(await this.#source.read());
      } catch (error) {
        if (error instanceof CommandError) this.#report(error.message);
        else {
          this.#reportOutage(error);
          this.#hasUnreadChanges = true;
          await sleep(RETRY_MS, undefined, { signal });
        }
      }
    }
  }

  #accept(environment: Environment): void {
    if (this.#problem !== undefined) this.#source.out.notice("the keys are usable again");
    this.#problem = undefined;
    this.#latest = environment;
    this.#emit("read");
  }

  /** Reports a failed call once for each kind of cause, because its text varies with the endpoint. Rethrows any other error. */
  #reportOutage(error: unknown): void {
    if (!(error instanceof this.#source.connected.library.MetaStoreError)) throw error;
    this.#report(
      `cannot read the keys: ${error.message}`,
      error.etcdCode === "permissionDenied" ? "denied" : "outage",
    );
  }

  #report(message: string, problem = message): void {
    if (problem === this.#problem || this.#stopped.signal.aborted) return;
    this.#problem = problem;
    this.#source.out.notice(`${message}; the command keeps running with its current variables`);
  }

  #emit(name: "due" | "read"): void {
    this.#events.dispatchEvent(new Event(name));
  }
}

/**
 * Applies a change to the values of the keys without a lease, and returns whether any differs. A heartbeat under the
 * prefix would otherwise make every burst last until its deadline.
 */
function applyChange(values: Map<string, Buffer>, { type, kv }: KeyChange): boolean {
  const key = kv.key.toString("latin1");
  if (type === "delete" || kv.lease !== 0n) return values.delete(key);
  const isSame = values.get(key)?.equals(kv.value) === true;
  values.set(key, kv.value);
  return !isSame;
}
