import assert from "node:assert/strict";
import { cgroupLimitBytes } from "../../../../src/server/config/cgroup-limit.ts";

function limitWith(groups: string, files: Record<string, string>): number {
  return cgroupLimitBytes((path) =>
    path === "/proc/self/cgroup" ? groups : (files[path.replace("/sys/fs/cgroup/", "")] ?? ""),
  );
}

describe("cgroupLimitBytes", () => {
  it("returns the limit of a parent if it is the lowest, with cgroup v2", () => {
    const files = { "a/memory.max": "1000\n", "a/b/memory.max": "2000\n", "a/b/c/memory.max": "max\n" };
    assert.equal(limitWith("0::/a/b/c\n", files), 1_000);
  });

  it("returns the limit of a parent with cgroup v1, even if a container cannot see that parent", () => {
    const groups = "5:cpu:/\n4:memory:/task/container\n0::/\n";
    assert.equal(limitWith(groups, { "memory/task/memory.limit_in_bytes": "1000\n" }), 1_000);
    assert.equal(limitWith(groups, { "memory/memory.stat": "rss 1\nhierarchical_memory_limit 500\n" }), 500);
  });

  it("returns infinity without a limit or without cgroups", () => {
    assert.equal(limitWith("0::/\n", { "memory.max": "max\n" }), Number.POSITIVE_INFINITY);
    assert.equal(limitWith("", {}), Number.POSITIVE_INFINITY);
  });
});
