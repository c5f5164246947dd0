import assert from "node:assert/strict";
import { encodePutRequest, encodeWatchRequest, userAddRequest } from "../../../../src/codec/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { type LogFields, silentLog } from "../../../../src/lib/log.ts";
import { authChange } from "../../../../src/server/auth/index.ts";
import { FakeApi, until } from "./fake-call.ts";
import { FakeNode } from "./fake-node.ts";
import { putRequest, watchCreate } from "./requests.ts";

describe("The audit log", () => {
  const node = new FakeNode();
  const lines: { readonly message: string; readonly fields: LogFields }[] = [];
  const auditLog = {
    ...silentLog,
    info: (message: string, fields: LogFields = {}) => void lines.push({ message, fields }),
  };
  const api = new FakeApi(node, { auditLog });
  beforeEach(() => {
    lines.length = 0;
  });
  after(() => {
    node.watchHub.close();
    api.close();
  });

  it("says who called from where, for which keys, and how it ended, and never values or passwords", async () => {
    await api.call("/etcdserverpb.KV/Put", encodePutRequest(putRequest("a", "secret")));
    const user = { name: "alice", password: "secret", options: undefined, hashedPassword: "" };
    await api.call("/etcdserverpb.Auth/UserAdd", userAddRequest.encode(user));
    await api.rejects("/etcdserverpb.KV/Put", encodePutRequest(putRequest("", "secret")), "emptyKey");
    await until(() => lines.length === 3);
    assert.deepEqual(
      lines.map(({ message, fields }) => [message, fields["request"], fields["code"]]),
      [
        ["/etcdserverpb.KV/Put", { key: "a" }, "OK"],
        ["/etcdserverpb.Auth/UserAdd", { name: "alice" }, "OK"],
        ["/etcdserverpb.KV/Put", {}, "InvalidArgument"],
      ],
    );
    assert.equal(lines[0]?.fields["from"], "127.0.0.1:1");
    assert.doesNotMatch(JSON.stringify(lines), /secret|c2VjcmV0/);
  });

  it("names refusals, and what streams ask for (GHSA-vjg6-93fv-qv64)", async () => {
    const stream = api.open("/etcdserverpb.Watch/Watch");
    stream.receive(encodeWatchRequest({ case: "create", request: watchCreate("k") }));
    await until(() => lines.length === 1);
    assert.deepEqual(lines[0]?.fields["request"], { create_request: { key: "k" } });
    stream.context.cancel();
    for (const change of [
      authChange("userAdd", { name: "root" }),
      authChange("userGrantRole", { name: "root", role: "root" }),
      authChange("enable", { tokenKey: fromUtf8("key") }),
    ])
      await node.propose({ kind: "auth", change });
    await api.rejects("/etcdserverpb.KV/Put", encodePutRequest(putRequest("a", "x")), "userEmpty");
    await until(() => lines.length === 2);
    assert.equal(lines[1]?.fields["code"], "InvalidArgument");
  });
});
