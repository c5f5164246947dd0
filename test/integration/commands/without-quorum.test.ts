/** Tests what a user with a password can do with a member that has no leader. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { join } from "node:path";
import { makeCertificates } from "../../../src/cli/certs/certificate-directory.ts";
import { exitCode } from "../../../src/cli/framework/errors/exit-codes.ts";
import type { MetaStoreClient } from "../../../src/client/index.ts";
import { decodeAuthenticateResponse, encodeAuthenticateRequest } from "../../../src/codec/index.ts";
import { localLoginHeader } from "../../../src/lib/api/local-login.ts";
import { errorTable } from "../../../src/lib/errors.ts";
import { rpcTable } from "../../../src/server/api/index.ts";
import { startCluster, type TestCluster, type TestMember } from "../../../src/testing/index.ts";
import { until } from "../../support/harness/polling.ts";
import { freePort } from "../../support/harness/ports.ts";
import { run } from "../grammar/in-process.ts";
import { cleanUp, temporaryFolder } from "../support/cli-process.ts";

const timeoutMs = 60_000;
const root = { name: "root", password: "old" };

async function enableAuth({ auth }: MetaStoreClient): Promise<void> {
  await auth.userAdd(root.name, root.password);
  await auth.userAdd("guest", "guest");
  await auth.userGrantRole(root.name, "root");
  await auth.enable();
}

async function leaderLost({ maintenance }: MetaStoreClient): Promise<void> {
  await until(async () => (await maintenance.status()).leader === 0n);
}

describe("The last member of a cluster with TLS and authentication", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let folder: string;
  let orders: string[][];
  const file = (name: string): string => join(folder, name);
  const cli = (line: string, endpoints = orders[0]!, user = "root:old", timeout = "1m") =>
    run([
      ...line.split(" "),
      ...["--endpoints", endpoints.join(), "--user", user, "--timeout", timeout],
      ...["--cacert", file("ca.pem"), "--cert", file("admin.pem"), "--key", file("admin.key")],
    ]);

  before(async () => {
    folder = temporaryFolder();
    const names = [
      { name: "m", hosts: ["127.0.0.1"] },
      { name: "admin", hosts: [] },
    ];
    await makeCertificates(names, { folder, days: 365, isOverwriting: false });
    const files = {
      "cert-file": file("m.pem"),
      "key-file": file("m.key"),
      "trusted-ca-file": file("ca.pem"),
    };
    cluster = await startCluster({ members: 3, flags: { ...files, "bcrypt-cost": 4 } });
    const [survivor, ...lost] = cluster.members;
    const read = (name: string): Buffer => readFileSync(file(name));
    const tls = { ca: read("ca.pem"), cert: read("admin.pem"), key: read("admin.key") };
    await enableAuth(cluster.connect({ tls, timeoutMs }));
    const client = cluster.connect({ endpoints: survivor.endpoint, tls, user: root, timeoutMs });
    await client.put("acknowledged", "1");
    for (const member of lost) await member.kill();
    await leaderLost(client);
    // A Kubernetes Service without ready pods refuses connections.
    const service = `127.0.0.1:${await freePort()}`;
    orders = [
      [survivor.endpoint, service],
      [service, survivor.endpoint, ...lost.map(({ endpoint }) => endpoint)],
    ];
  });
  after(async () => {
    await cluster?.close();
    cleanUp();
  });

  it("sends a backup to root, also if other endpoints refuse connections", async () => {
    for (const endpoints of orders) {
      const saved = await cli(`snapshot save ${file("last.snap")}`, endpoints);
      assert.equal(saved.exitCode, exitCode.ok, saved.stderr);
      assert.match(saved.stderr, /warning: the snapshot may lack acknowledged writes/);
      assert.equal((await run(["snapshot", "ls", file("last.snap")])).stdout, "acknowledged\n");
    }
  });

  it("sends no backup for a wrong password, or to a user without the root role", async () => {
    for (const user of ["root:wrong", "guest:guest"]) {
      const { exitCode: code, stderr } = await cli(`snapshot save ${file("denied.snap")}`, orders[0], user);
      assert.equal(code, exitCode.forbidden, stderr);
    }
  });

  it("reports its own state and the missing members to cluster status", async () => {
    for (const endpoints of orders) {
      const { exitCode: code, stdout, stderr } = await cli("cluster status --once", endpoints);
      assert.equal(code, exitCode.partial, stderr);
      assert.match(stdout, /^m1 .*no leader/m);
      assert.equal(stdout.match(/^m[23] .*unreachable/gm)?.length, 2, stdout);
    }
  });

  it("reports the end of its log to doctor, which prints the steps of a forced recovery", async () => {
    const { exitCode: code, stdout } = await cli("doctor", orders[1], "root:old", "5s");
    assert.equal(code, exitCode.unavailable, stdout);
    assert.match(
      stdout,
      /The newest data is in member m1 at .* log term [1-9]\d*, index [1-9].* m[23] and m[23] was not/,
    );
    assert.match(stdout, /with their usual settings and --rejoin.* --recover-from=m1/);
  });
});

describe("An isolated member of a cluster with authentication", function () {
  this.timeout(120_000);
  let cluster: TestCluster;
  let isolated: TestMember;

  beforeEach(async () => {
    cluster = await startCluster({ members: 3, flags: { "bcrypt-cost": 4 } });
    await enableAuth(cluster.connect({ timeoutMs }));
    const leader = await cluster.leader();
    isolated = cluster.members.find((member) => member !== leader)!;
    const client = clientOf([isolated], root.password);
    await client.put("before", "1");
    await isolated.isolate();
    await leaderLost(client);
  });
  afterEach(() => cluster.close());

  function clientOf(members: readonly TestMember[], password: string): MetaStoreClient {
    const endpoints = members.map(({ endpoint }) => endpoint);
    return cluster.connect({ endpoints, user: { ...root, password }, timeoutMs });
  }

  /** Sends one request to the isolated member. Returns the error's text, or else the start of the response. */
  async function call(path: string, headers: Record<string, string>, message: Uint8Array = Buffer.alloc(0)) {
    const session = connectHttp2(`http://${isolated.endpoint}`);
    const head = { ":method": "POST", ":path": path, "content-type": "application/grpc", ...headers };
    const stream = session
      .request(head)
      .on("error", () => {})
      .end(Buffer.concat([Buffer.of(0, 0, 0, 0, message.length), message]));
    try {
      const [{ "grpc-message": error }] = await once(stream, "response");
      if (error !== undefined) return decodeURIComponent(error);
      const [data] = (await once(stream, "data")) as [Buffer];
      return data.subarray(5);
    } finally {
      session.destroy();
    }
  }

  it("serves no read for a replaced password, and sends no backup while another endpoint has a leader", async () => {
    const others = cluster.members.filter((member) => member !== isolated);
    await clientOf(others, root.password).auth.userChangePassword(root.name, "new");
    const stale = clientOf([isolated], root.password);
    assert.equal((await stale.maintenance.status()).leader, 0n);
    await assert.rejects(stale.kv.range("before", { serializable: true, timeoutMs: 300 }));
    // The client starts at a random endpoint.
    for (let i = 0; i < 8; i++) {
      const members = [isolated, others[0]!];
      const download = clientOf(members, "new").maintenance.snapshot();
      for await (const _ of download);
      assert.equal(download.endpoint, others[0]!.endpoint);
      await clientOf(members, "new").cluster.memberList({ serializable: true });
    }
  });

  it("sends a backup that the client marks as possibly stale, although the client's token is valid", async () => {
    const other = cluster.members.find((member) => member !== isolated)!;
    const client = clientOf([other], root.password);
    await client.put("after", "1");
    client.setEndpoints([isolated.endpoint, other.endpoint]);
    const stale = client.maintenance.snapshot({ endpointIndex: 0 });
    const current = client.maintenance.snapshot();
    for (const download of [stale, current]) for await (const _ of download);
    assert.deepEqual([stale.isCurrent, current.isCurrent, current.endpoint], [false, true, other.endpoint]);
  });

  it("issues a token only on request, and accepts it only for the status, the member list, the timelines and a backup", async () => {
    const login = (headers: Record<string, string>) =>
      call(
        "/etcdserverpb.Auth/Authenticate",
        { hasleader: "true", ...headers },
        encodeAuthenticateRequest(root),
      );
    assert.equal(await login({}), errorTable.noLeader.text);
    const { token } = decodeAuthenticateResponse((await login({ [localLoginHeader]: "true" })) as Buffer);
    const closed = rpcTable.filter(({ access }) => access === "user" || access === "root");
    const allowed = closed.filter(({ method }) =>
      ["Status", "MemberList", "Timelines", "Snapshot"].includes(method),
    );
    for (const { path } of allowed) assert.ok(Buffer.isBuffer(await call(path, { token })), path);
    // Without a leader, the member would wait before it rejects a token.
    await isolated.heal();
    await clientOf([isolated], root.password).get("before");
    for (const { path } of closed.filter((row) => !allowed.includes(row)))
      assert.equal(
        await call(path, { token, [localLoginHeader]: "true" }),
        errorTable.authTokenInvalid.text,
        path,
      );
    const createWatch = Buffer.from("\n\x03\n\x01k");
    const watch = await call("/etcdserverpb.Watch/Watch", { token }, createWatch);
    assert.match(String(watch), /invalid auth token/);
  });
});
