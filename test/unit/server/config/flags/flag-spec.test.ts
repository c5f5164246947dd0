import assert from "node:assert/strict";
import { environmentNames, type FlagSpec } from "../../../../../src/server/config/flags/flag-spec.ts";

describe("environmentNames", () => {
  const flag = (family: FlagSpec["family"]): FlagSpec => ({
    name: "grpc-addr",
    family,
    type: "string",
    default: "",
    help: "x",
    group: "MEMBER",
    support: "supported",
  });

  it("returns METASTORE_* for every flag, followed by ETCD_* for etcd's flags", () => {
    assert.deepEqual(environmentNames(flag("metastore")), ["METASTORE_GRPC_ADDR"]);
    assert.deepEqual(environmentNames(flag("etcd")), ["METASTORE_GRPC_ADDR", "ETCD_GRPC_ADDR"]);
  });
});
