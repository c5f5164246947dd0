/**
 * The base class of the client library's event emitters, such as watchers. It isolates them from exceptions in the
 * application's listeners.
 */

import { EventEmitter } from "node:events";

/** An EventEmitter in which a listener that throws does not affect other listeners or the code that emits. */
export class Emitter<Events extends Record<keyof Events, unknown[]>> extends EventEmitter<Events> {
  /**
   * Emits an event. If a listener throws, the remaining listeners still run, and the error is rethrown as an
   * uncaught exception on the next tick. The error of an `error` event without listeners is thrown in the
   * same way.
   *
   * @internal
   */
  protected emitSafely<Name extends string & keyof Events>(name: Name, ...args: Events[Name]): void {
    const listeners = (this as unknown as EventEmitter).rawListeners(name);
    if (listeners.length === 0 && name === "error") throwLater(args[0]);
    for (const listener of listeners) callSafely(() => Reflect.apply(listener, this, args));
  }
}

/** Calls a listener of the application. If it throws, the error becomes an uncaught exception on the next tick. */
export function callSafely(listener: () => void): void {
  try {
    listener();
  } catch (error) {
    throwLater(error);
  }
}

function throwLater(error: unknown): void {
  process.nextTick(() => {
    throw error;
  });
}
