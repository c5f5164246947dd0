import assert from "node:assert/strict";
import { freePorts } from "../../support/harness/index.ts";

describe("Free ports", () => {
  it("are not given out twice, however many calls ask before a server starts", async () => {
    const ports: number[] = [];
    for (let call = 0; call < 500; call++) ports.push(...(await freePorts(1)));
    assert.equal(new Set(ports).size, 500);
  });
});
