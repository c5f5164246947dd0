/** Global setup that Mocha loads before every test file. */

import assert from "node:assert/strict";
import * as fc from "fast-check";
import { takeConnectionExceptions } from "./harness/connection-exceptions.ts";
import { limitWaitsTo } from "./harness/polling.ts";
import "./harness/user-config.ts";

// Property tests use a fixed seed so that a run is repeatable. `npm test -- nightly` sets a new one each time.
fc.configureGlobal({ seed: Number(process.env["METASTORE_SEED"] ?? 1) });

// Hints then show commands as `metastore ...`, whether or not the tests were started through npm.
delete process.env["npm_command"];

// A parallel worker sends its results as JSON. A bigint in one failure's values would replace them all with a TypeError.
if (process.env["MOCHA_WORKER_ID"] !== undefined && process.send !== undefined) {
  const send = process.send.bind(process);
  const bigintAsText = (_: string, value: unknown) => (typeof value === "bigint" ? `${value}n` : value);
  process.send = (message: unknown) => send(JSON.parse(JSON.stringify(message, bigintAsText)));
}

const reasons: unknown[] = [];
const recordRejection = (reason: unknown): number => reasons.push(reason);

/**
 * Fails a test that leaves an unhandled promise rejection. Such a rejection would crash a real server, but
 * Mocha does not report it. Also fails a test during which a server closed a connection because of an exception.
 */
export const mochaHooks = {
  beforeAll(): void {
    process.on("unhandledRejection", recordRejection);
  },
  afterAll(): void {
    process.off("unhandledRejection", recordRejection);
  },
  beforeEach(this: Mocha.Context): void {
    limitWaitsTo(this.currentTest);
  },
  async afterEach(this: Mocha.Context): Promise<void> {
    limitWaitsTo(undefined);
    await new Promise((resolve) => setImmediate(resolve));
    const [first] = reasons.splice(0);
    assert.equal(first, undefined, `unhandled promise rejection: ${describe(first)}`);
    const [exception] = takeConnectionExceptions();
    // Unlike a throw, this fails the test and lets the others run.
    if (exception !== undefined)
      (this.test as Mocha.Hook).error(new Error(`an exception closed a connection: ${exception}`));
  },
};

function describe(reason: unknown): string {
  return reason instanceof Error ? (reason.stack ?? reason.message) : String(reason);
}
