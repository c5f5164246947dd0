import assert from "node:assert/strict";
import { environmentNames, type FlagSpec } from "../../../../../src/server/config/flags/flag-spec.ts";

describe("The environment variables that can set a server flag", () => {
  const flag = (family: FlagSpec["family"]) => ({ name: "grpc-addr", family });

  it("are METASTORE_<FLAG> for every flag, and also ETCD_<FLAG> if etcd has the flag", () => {
    assert.deepEqual(environmentNames(flag("metastore")), ["METASTORE_GRPC_ADDR"]);
    assert.deepEqual(environmentNames(flag("etcd")), ["METASTORE_GRPC_ADDR", "ETCD_GRPC_ADDR"]);
  });
});
