/**
 * Finds the connection that an uncaught exception or an unhandled rejection belongs to. This covers promise
 * continuations and Node's own callbacks, which no listener encloses. It changes the whole process, so only
 * the commands that run a server use it, and embedded members do not.
 */

import { executionAsyncResource } from "node:async_hooks";
import { promiseHooks } from "node:v8";
import {
  boundaryOf,
  type ConnectionBoundary,
  currentBoundary,
  setBoundaryOf,
  setCurrentBoundary,
} from "../../lib/exceptions/connection-boundary.ts";
import { subjectsOf } from "../../lib/node-internals.ts";
import { withSourcePositions } from "../source-positions.ts";

/**
 * Passes uncaught exceptions and unhandled rejections to the boundary of their connection. Resolves with the
 * first one that belongs to no connection. That one may have left shared state half updated, so the process
 * must exit.
 */
export function containUncaughtExceptions(): Promise<Error> {
  // These hooks take about 65 ns per promise. Unlike AsyncLocalStorage, they do not track other resources.
  promiseHooks.createHook({
    init(promise) {
      const boundary = currentBoundary();
      if (boundary !== undefined) setBoundaryOf(promise, boundary);
    },
    before: (promise) => setCurrentBoundary(boundaryOf(promise)),
    after: () => setCurrentBoundary(undefined),
  });
  return new Promise((resolve) => {
    const handle = (error: unknown, boundary: ConnectionBoundary | undefined): void => {
      try {
        if (boundary === undefined) throw error;
        boundary.fail(error);
      } catch (fatal) {
        process.stderr.write(
          `${withSourcePositions(String((fatal instanceof Error && fatal.stack) || fatal))}\n`,
        );
        resolve(fatal instanceof Error ? fatal : new Error(String(fatal)));
      }
    };
    process.on("unhandledRejection", (error, promise) => handle(error, boundaryOf(promise)));
    process.on("uncaughtException", (error) => handle(error, boundaryOfCallback()));
  });
}

/** Returns the boundary of the callback that has just thrown. Node has not left its context yet. */
function boundaryOfCallback(): ConnectionBoundary | undefined {
  return subjectsOf(executionAsyncResource()).map(boundaryOf).find(Boolean);
}
