import assert from "node:assert/strict";
import fc from "fast-check";

// Property tests use a fixed seed so that a run is repeatable. `npm run test:extended` sets a new one each time.
fc.configureGlobal({ seed: Number(process.env["METASTORE_SEED"] ?? 1) });

// Texts are read as by those who have `metastore` on their path, whether npm runs the tests or not.
delete process.env["npm_command"];

const reasons: unknown[] = [];
const note = (reason: unknown): number => reasons.push(reason);

/** A promise that is rejected where nobody hears of it ends a server. Mocha says nothing of it: here the test fails. */
export const mochaHooks = {
  beforeAll(): void {
    process.on("unhandledRejection", note);
  },
  afterAll(): void {
    process.off("unhandledRejection", note);
  },
  async afterEach(): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve));
    const [first] = reasons.splice(0);
    assert.equal(first, undefined, `a promise was rejected unheard: ${describe(first)}`);
  },
};

function describe(reason: unknown): string {
  return reason instanceof Error ? (reason.stack ?? reason.message) : String(reason);
}
