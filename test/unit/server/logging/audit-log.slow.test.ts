import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, readFileSync, renameSync, statSync, writeFileSync } from "node:fs";
import { connect } from "node:http2";
import { join } from "node:path";
import { skipIf } from "../../../support/harness/skip.ts";
import { ServerFixture } from "../server-fixture.ts";

describe("--audit-log", () => {
  let fixture: ServerFixture;
  beforeEach(() => {
    fixture = new ServerFixture();
  });
  afterEach(() => fixture.end());

  it("creates a file of mode 0600 and reopens it on SIGHUP", async () => {
    const path = join(fixture.folder, "audit.log");
    const client = fixture.connect(await fixture.start({ "audit-log": path }));
    const keysIn = (file: string): unknown[] =>
      readFileSync(file, "utf8")
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line).request?.key);
    await client.kv.put("before", "1");
    assert.equal(statSync(path).mode & 0o777, 0o600);
    renameSync(path, `${path}.1`);
    process.emit("SIGHUP", "SIGHUP");
    await client.kv.put("after", "1");
    assert.deepEqual([keysIn(`${path}.1`), keysIn(path)], [["before"], ["after"]]);
  });

  it("records the name of a failed Basic login as its request instead of its user, and records the actual HTTP status", async () => {
    const path = join(fixture.folder, "audit.log");
    const { addresses } = await fixture.start({ "audit-log": path, port: 0, "bcrypt-cost": 4 });
    for (const [method, body] of Object.entries({
      "user/add": { name: "root", password: "right" },
      "user/grant": { user: "root", role: "root" },
      enable: {},
    }))
      await fetch(`http://${addresses.client[0]}/v3/auth/${method}`, {
        method: "POST",
        body: JSON.stringify(body),
      });
    const statuses: number[] = [];
    for (const password of ["wrong", "right"]) {
      const headers = { authorization: `Basic ${btoa(`root:${password}`)}` };
      statuses.push((await fetch(`http://${addresses.keys}/k%31`, { method: "PUT", headers })).status);
    }
    assert.ok(statuses[0]! >= 400);
    const lines = readFileSync(path, "utf8").trim().split("\n").slice(-2);
    assert.deepEqual(
      lines.map((line) => JSON.parse(line)).map(({ user, request, status }) => [user, request, status]),
      [
        ["", { name: "root" }, statuses[0]],
        ["root", { key: "k1" }, 204],
      ],
    );
  });

  it("records a call that is rejected from its headers once, with the client's address and without a request", async () => {
    const path = join(fixture.folder, "audit.log");
    const server = await fixture.start({ "audit-log": path, "bcrypt-cost": 4 });
    const origin = `http://${server.addresses.client[0]}`;
    const post = (route: string, body: object) =>
      fetch(`${origin}/v3/${route}`, { method: "POST", body: JSON.stringify(body) });
    await post("auth/user/add", { name: "root", password: "right" });
    await post("auth/user/grant", { user: "root", role: "root" });
    await post("auth/enable", {});
    await post("kv/put", { key: "aw==" });
    const session = connect(origin);
    for (const head of [
      { ":path": "/etcdserverpb.KV/Range", ":method": "POST", "content-type": "application/grpc" },
      { ":path": "/v1/keys/k" },
    ])
      await once(session.request(head).end(), "response");
    session.destroy();
    const lines = readFileSync(path, "utf8")
      .trim()
      .split("\n")
      .slice(3)
      .map((line) => JSON.parse(line));
    assert.deepEqual(
      lines.map(({ msg, request }) => [msg, request]),
      [
        ["/etcdserverpb.KV/Put", undefined],
        ["/etcdserverpb.KV/Range", undefined],
        ["GET /v1/keys/k", undefined],
      ],
    );
    for (const { from } of lines) assert.match(from, /^127\.0\.0\.1:[1-9]\d*$/);
  });

  it("fails the start if the file cannot be opened", async () => {
    writeFileSync(join(fixture.folder, "file"), "");
    const start = fixture.start({ "audit-log": join(fixture.folder, "file", "audit.log") });
    await assert.rejects(start, /cannot open the audit log/);
  });

  it("reports a full disk in the log and metrics, keeps serving, and does not block shutdown", async function () {
    skipIf(this, !existsSync("/dev/full") && "this system has no /dev/full");
    const server = await fixture.start({ "audit-log": "/dev/full" });
    await fixture.connect(server).kv.put("a", "1");
    const metrics = await (await fetch(`http://${server.addresses.client[0]}/metrics`)).text();
    assert.match(metrics, /^metastore_audit_write_errors_total [1-9]/m);
    await server.close();
    assert.deepEqual(
      new Set(fixture.logged().filter((message) => message.includes("audit"))),
      new Set([
        "failed to write the audit log; requests are still served",
        "dropped audit log lines that could not be written",
      ]),
    );
  });
});
