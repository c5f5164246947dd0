/**
 * Confines an exception to the connection that was being served. The connection is closed, and the exception
 * is logged and counted. "Exceptions" in src/DESIGN.md describes the ways in which code enters a boundary.
 */

import type { Clock } from "../clock.ts";
import { errorCode, StorageFailure } from "../errors.ts";
import type { Logger } from "../logger.ts";
import { remoteAddressOf } from "../remote-address.ts";
import { hasStoppedMember } from "./fatal-origin.ts";

/** The part of Node's EventEmitter that a boundary uses. */
export interface Emitter {
  emit(event: string | symbol, ...args: unknown[]): boolean;
  rawListeners(event: string): readonly unknown[];
}

/** A socket, an HTTP/2 session or an outgoing request. */
export interface Destroyable extends Emitter {
  readonly remoteAddress?: string | undefined;
  destroy(): void;
}

/** The log message of an exception that a boundary has caught. */
export const EXCEPTION_MESSAGE = "closed a connection after an unexpected exception; please report this bug";

// The symbols are registered, because a test runner may load this module twice.
const BOUNDARY = Symbol.for("metastore.connectionBoundary");
const STATE = Symbol.for("metastore.connectionBoundaryState");
type Guarded = { [BOUNDARY]?: ConnectionBoundary };

interface State {
  current: ConnectionBoundary | undefined;
  exceptionsTotal: number;
  lastException: unknown;
}

const state: State = Reflect.get(globalThis, STATE) ?? {
  current: undefined,
  exceptionsTotal: 0,
  lastException: undefined,
};
Reflect.set(globalThis, STATE, state);

/** Returns the number of exceptions that the boundaries of this process have caught, and the latest of them. */
export function caughtExceptions(): { readonly total: number; readonly last: unknown } {
  return { total: state.exceptionsTotal, last: state.lastException };
}

/** Returns the boundary of the connection that the running code serves, if any. */
export function currentBoundary(): ConnectionBoundary | undefined {
  return state.current;
}

/** Sets the boundary of the running code. Only the promise hooks need this; other code uses `run`. */
export function setCurrentBoundary(boundary: ConnectionBoundary | undefined): void {
  state.current = boundary;
}

/** Returns the boundary that guards an emitter or owns a promise, if any. */
export function boundaryOf(value: unknown): ConnectionBoundary | undefined {
  return (value as Guarded | null | undefined)?.[BOUNDARY];
}

/** Records that an emitter or a promise belongs to a boundary. */
export function setBoundaryOf(value: object, boundary: ConnectionBoundary): void {
  (value as Guarded)[BOUNDARY] = boundary;
}

/** Returns the boundary of a connection. Creates it if the connection has none. */
export function guardConnection(connection: Destroyable, log: Logger): ConnectionBoundary {
  return boundaryOf(connection) ?? new ConnectionBoundary(connection, log);
}

/**
 * Returns true if a handler's error is a bug. The other errors are outcomes that the client is told about: a
 * rejected request, a failed system call, or a member that is stopping. A missed prefetch counts as an outcome too,
 * because it has changed nothing, so the other requests of the connection can continue.
 */
export function isException(error: unknown): boolean {
  return !(error instanceof Error && outcomeNames.has(error.name)) && !isSystemError(error);
}

/** The error classes of outcomes. They are compared by name, because a test runner may load them twice. */
const outcomeNames = new Set([
  "RequestError",
  "StatusError",
  "DecodeError",
  "StorageFailure",
  "MissedPrefetchError",
]);

/** Returns true for a code such as ENOSPC. The codes of Node's own errors, such as ERR_OUT_OF_RANGE, do not match. */
function isSystemError(error: unknown): boolean {
  return /^E[A-Z]+$/.test(errorCode(error) ?? "");
}

/** Catches the exceptions of the code that serves one connection. */
export class ConnectionBoundary {
  readonly #log: Logger;
  /** Undefined once the connection has closed, so that a long timer or promise does not keep it in memory. */
  #connection: Destroyable | undefined;

  /** @param connection - Undefined for work that serves many connections, such as a periodic check. */
  constructor(connection: Destroyable | undefined, log: Logger) {
    this.#connection = connection;
    this.#log = log;
    if (connection !== undefined) this.guard(connection);
  }

  /** Calls `fn` inside this boundary. Returns undefined if it throws. */
  run<T, A = undefined>(fn: (argument: A) => T, argument?: A): T | undefined {
    const outer = state.current;
    state.current = this;
    try {
      return fn(argument as A);
    } catch (error) {
      this.fail(error);
      return undefined;
    } finally {
      state.current = outer;
    }
  }

  /** Makes all present and future listeners of `emitter` run inside this boundary. */
  guard(emitter: Emitter): void {
    if (boundaryOf(emitter) !== undefined) return;
    setBoundaryOf(emitter, this);
    const emit = emitter.emit;
    const emitEvent = (args: Parameters<Emitter["emit"]>): boolean => emit.apply(emitter, args);
    emitter.emit = (...args) =>
      args[0] === "close" ? this.#emitClose(emitter, args.slice(1)) : (this.run(emitEvent, args) ?? true);
  }

  /** Runs each "close" listener on its own, because they release what the connection counted against limits. */
  #emitClose(emitter: Emitter, args: unknown[]): boolean {
    const listeners = emitter.rawListeners("close") as readonly ((...args: unknown[]) => void)[];
    for (const listener of listeners) this.run(() => listener.apply(emitter, args));
    if (emitter === this.#connection) this.#connection = undefined;
    return listeners.length > 0;
  }

  /**
   * Closes the connection, and logs and counts the exception.
   *
   * @throws StorageFailure unchanged, because it must stop the member.
   */
  fail(error: unknown): void {
    const connection = this.#connection;
    const remoteAddress = connection && remoteAddressOf(connection);
    connection?.destroy();
    if (hasStoppedMember(error)) return;
    if (error instanceof StorageFailure) throw error;
    state.exceptionsTotal++;
    state.lastException = error;
    this.#log.error(EXCEPTION_MESSAGE, { remoteAddress, error });
  }
}

/**
 * Returns a clock for code that serves connections. Each callback runs inside the boundary that was current
 * when it was scheduled.
 */
export function guardClock(clock: Clock, log: Logger): Clock {
  const shared = new ConnectionBoundary(undefined, log);
  const bound = (fn: () => void): (() => void) => {
    const boundary = state.current ?? shared;
    return () => boundary.run(fn);
  };
  return {
    nowMs: () => clock.nowMs(),
    wallMs: () => clock.wallMs(),
    after: (delayMs, fn) => clock.after(delayMs, bound(fn)),
    every: (periodMs, fn) => clock.every(periodMs, bound(fn)),
    defer: (fn) => clock.defer(bound(fn)),
    timeSlices: clock.timeSlices,
  };
}
