import assert from "node:assert/strict";
import { allocateReusable, releaseForReuse } from "../../../../src/server/util/reusable-buffers.ts";

describe("Reusable buffers", () => {
  it("give released memory to only one allocation, even if it was released twice", () => {
    const first = allocateReusable(100_000);
    releaseForReuse(first);
    releaseForReuse(first);
    assert.ok(allocateReusable(100_000).buffer === first.buffer);
    assert.ok(allocateReusable(100_000).buffer !== first.buffer);
  });

  it("do not reuse memory that is too small or much too large", () => {
    const first = allocateReusable(200_000);
    releaseForReuse(first);
    for (const sizeBytes of [150_000, 250_000])
      assert.ok(allocateReusable(sizeBytes).buffer !== first.buffer);
  });

  it("ignore memory from another source", () => {
    const other = Buffer.allocUnsafeSlow(400_000);
    releaseForReuse(other);
    assert.ok(allocateReusable(400_000).buffer !== other.buffer);
  });
});
