import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { PRODUCT_VERSION } from "../../../../src/lib/version.ts";
import { ETCD_API_VERSION } from "../../../../src/server/api/index.ts";
import { clusterVersions } from "../../../../src/server/state/index.ts";

describe("The server's version numbers", () => {
  it("are semantic versions that etcd's clients can parse", () => {
    for (const version of [ETCD_API_VERSION, PRODUCT_VERSION, ...clusterVersions]) {
      assert.match(version, /^\d+\.\d+\.\d+$/);
    }
  });

  it("use the etcd API's major and minor version as the newest supported cluster version", () => {
    assert.equal(clusterVersions.at(-1), ETCD_API_VERSION.replace(/\d+$/, "0"));
  });

  it("use the version in package.json as the MetaStore release version", () => {
    const manifest = JSON.parse(readFileSync(new URL("../../../../package.json", import.meta.url), "utf8"));
    assert.equal(PRODUCT_VERSION, manifest.version);
  });
});
