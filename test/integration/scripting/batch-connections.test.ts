import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import {
  cleanUp,
  metastore,
  startCli,
  startTestServer,
  type TestServer,
  temporaryFolder,
} from "../support/cli-process.ts";

describe("the connections of a batch", () => {
  let server: TestServer;
  let env: Record<string, string>;

  before(async () => {
    server = await startTestServer();
    env = { METASTORE_ENDPOINTS: server.endpoint, METASTORE_TIMEOUT: "30s" };
  });
  after(cleanUp);

  it("are shared by the lines that read and write keys", async () => {
    let connectionCount = 0;
    await using relay = createServer((socket) => {
      connectionCount++;
      pipeline(socket, connect(server.port, "127.0.0.1"), socket, () => undefined);
    });
    await once(relay.listen(0, "127.0.0.1"), "listening");
    const endpoint = `127.0.0.1:${(relay.address() as AddressInfo).port}`;
    const stdin = "put k v\nget k\ndel k\n".repeat(20);
    const { stdout, stderr } = await metastore(["batch", "--endpoints", endpoint], { stdin, env });
    assert.equal(String(stdout), "OK\nv1\n".repeat(20), stderr);
    assert.ok(connectionCount < 20, `${connectionCount} connections for 60 lines`);
  });

  it("do not pass the note of a line to the next one", async () => {
    await metastore(["batch"], { stdin: "put n/a 1 -m first\nput n/b 1\nput n/c 1 -m third\n", env });
    const notes = [];
    for (const key of ["n/a", "n/b", "n/c"]) {
      const { stdout } = await metastore(["blame", key], { env });
      notes.push(/first|third/.exec(String(stdout))?.[0]);
    }
    assert.deepEqual(notes, ["first", undefined, "third"]);
  });

  describe("with authentication", () => {
    before(async () => {
      const users = ["alice", "bob", "carol"].map((name) => `user add ${name}:old --prefix ${name}/`);
      const stdin = ["user add root:root", "user grant root root", ...users, "auth enable"].join("\n");
      const { exitCode, stderr } = await metastore(["batch"], { stdin, env });
      assert.equal(exitCode, 0, stderr);
    });

    it("do not pass the user of a line to the next one", async () => {
      const stdin = "get root/ --prefix --user root:root\nget root/ --prefix --user carol:old\n";
      const { stderr } = await metastore(["batch"], { stdin, env });
      assert.match(stderr, /permission denied.*line 2 failed/s);
    });

    it("leave the batch's password file in the command that undoes it", async () => {
      const path = join(temporaryFolder(), "password");
      writeFileSync(path, "root\n");
      const args = ["batch", "--user", "root", "--password-file", path];
      const { stderr } = await metastore(args, { stdin: "put root/a 1\nput root/b 2\n", env });
      assert.ok(stderr.includes(` undo --user root --password-file ${path} `), stderr);
    });

    it("fail as a single command does after a line has removed the user", async () => {
      const stdin = "put alice/k 1\nuser remove alice --user root:root\nput alice/k 2\n";
      const batch = await metastore(["batch", "--user", "alice:old"], { stdin, env });
      const single = await metastore(["put", "alice/k", "2", "--user", "alice:old"], { env });
      assert.match(batch.stderr, new RegExp(`line 3 failed with exit code ${single.exitCode}`));
    });

    it("fail as a single command does after another process has removed the user", async () => {
      const batch = await startCli(["batch", "--user", "bob:old"], env);
      batch.process.stdin.on("error", () => undefined);
      const feeder = setInterval(() => batch.process.stdin.write("get bob/ --prefix --count\n"), 100);
      try {
        await batch.prints("0", "stdout");
        await metastore(["user", "remove", "bob", "--user", "root:root"], { env });
        await batch.prints("failed with exit code", "stderr");
      } finally {
        clearInterval(feeder);
      }
      const single = await metastore(["get", "bob/k", "--user", "bob:old"], { env });
      assert.match(batch.stderr, new RegExp(`failed with exit code ${single.exitCode}`));
    });
  });
});
