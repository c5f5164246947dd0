import assert from "node:assert/strict";
import { freePorts } from "../../support/harness/index.ts";

describe("freePorts", () => {
  it("returns distinct ports in 500 calls, even though none of the ports is in use yet", async () => {
    const ports: number[] = [];
    for (let call = 0; call < 500; call++) ports.push(...(await freePorts(1)));
    assert.equal(new Set(ports).size, 500);
  });
});
