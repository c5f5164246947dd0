import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { SystemClock } from "../../../src/lib/clock.ts";

const clockModule = new URL("../../../src/lib/clock.ts", import.meta.url).href;
const root = fileURLToPath(new URL("../../..", import.meta.url));

/** Runs a script in a separate process, with a SystemClock named `clock`, and returns its output. */
function run(script: string): string {
  const source = `import { SystemClock } from ${JSON.stringify(clockModule)}; const clock = new SystemClock(); ${script}`;
  const child = spawnSync(process.execPath, ["--expose-gc", "--input-type=module", "-e", source], {
    cwd: root,
    encoding: "utf8",
    timeout: 15_000,
  });
  return child.stdout.trim();
}

describe("SystemClock", () => {
  it("never fires a timer before its delay has passed, whether the delay is whole or fractional", async () => {
    const clock = new SystemClock();
    const hold = clock.holdProcess();
    const early: string[] = [];
    for (let i = 0; i < 60; i++) {
      const delayMs = [1, 1.9, 2.5][i % 3]!;
      const startMs = clock.nowMs();
      const elapsedMs = await new Promise<number>((resolve) => {
        clock.after(delayMs, () => resolve(clock.nowMs() - startMs));
      });
      if (elapsedMs < delayMs) early.push(`${delayMs} ms timer after ${elapsedMs} ms`);
    }
    hold.cancel();
    assert.deepEqual(early, []);
  });

  for (const method of ["after", "every"]) {
    it(`keeps no memory for cancelled timers of ${method}() with many different long delays`, () => {
      const keptBytes = run(`
        const usedBytes = () => (gc(), process.memoryUsage().heapUsed);
        const before = usedBytes();
        for (let i = 0; i < 200_000; i++) clock.${method}(3_600_000 + i, () => {}).cancel();
        console.log(usedBytes() - before);`);
      assert.ok(Number.parseInt(keptBytes, 10) < 2_000_000, `${keptBytes} bytes were kept`);
    });
  }

  it("does not keep the process alive with its timers", () => {
    assert.equal(
      run(`clock.after(50, () => console.log("late")); clock.every(50, () => console.log("late"));`),
      "",
    );
  });

  it("keeps the Node process from exiting until the handle returned by holdProcess() is cancelled", () => {
    const script = `const hold = clock.holdProcess(); clock.after(50, () => { console.log("on time"); hold.cancel(); });`;
    assert.equal(run(script), "on time");
  });

  it("runs a deferred callback before a pending timer, and never runs a cancelled timer", () => {
    const script = `const hold = clock.holdProcess(); clock.after(1, () => console.log("cancelled")).cancel();
      clock.after(20, () => { console.log("timer"); hold.cancel(); }); clock.defer(() => console.log("deferred"));`;
    assert.equal(run(script), "deferred\ntimer");
  });

  it("does not fire early if the delay exceeds the range of Node's timers", () => {
    const script = `const hold = clock.holdProcess(); const month = 30 * 86_400_000;
      clock.after(month, () => console.log("early")); clock.every(month, () => console.log("early"));
      clock.after(100, () => { console.log("on time"); hold.cancel(); });`;
    assert.equal(run(script), "on time");
  });
});
