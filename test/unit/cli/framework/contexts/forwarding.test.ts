/** Tests how a command's choice of cluster reaches the commands that it suggests or starts. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { resolve } from "node:path";
import { ConnectedCommand } from "../../../../../src/cli/framework/base-command.ts";
import {
  childEnvironment,
  connectedInvocation,
} from "../../../../../src/cli/framework/contexts/forwarding.ts";
import { commandTextFor } from "../../../../../src/lib/text/command-text.ts";

describe("Passing on the CLI's connection flags", () => {
  it("adds the flags, without the password, to each command that connects to a server", () => {
    const invocation = connectedInvocation(() => ({ context: "b", user: "u:secret", changes: "dir" }), {});
    assert.deepEqual(
      [
        commandTextFor(invocation, "member list"),
        commandTextFor(invocation, "serve"),
        commandTextFor(invocation, "txn", ["--help"]),
        commandTextFor(invocation, "get", "a metastore get b"),
      ],
      [
        "metastore member list --context b --user u",
        "metastore serve",
        "metastore txn --help",
        "metastore get --context b --user u --changes dir 'a metastore get b'",
      ],
    );
  });

  it("keeps a colon that is part of the user's name", () => {
    for (const source of [{ userName: "system:api" }, { "password-file": "f" }]) {
      const invocation = connectedInvocation(() => ({ user: "system:api", ...source }), {});
      assert.match(commandTextFor(invocation, "ls"), /^metastore ls --user system:api\b/);
    }
  });

  it("adds the flags to every command that connects, because a hint would otherwise act on another cluster", async () => {
    const folder = new URL("../../../../../src/commands/", import.meta.url);
    const invocation = connectedInvocation(() => ({ context: "b" }), {});
    const missed: string[] = [];
    for (const file of readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".ts"),
    )) {
      const command = (await import(new URL(file, folder).href)).default;
      const name = file.replace(/([\\/]index)?\.ts$/, "").replace(/[\\/]/, " ");
      const isForwarded = commandTextFor(invocation, name) === `metastore ${name} --context b`;
      if (command?.prototype instanceof ConnectedCommand && !isForwarded) missed.push(name);
    }
    assert.deepEqual(missed, []);
  });

  it("gives a child process the endpoints and absolute certificate paths in environment variables, but no password", async () => {
    assert.deepEqual(
      await childEnvironment({ endpoints: ["a:1", "b:1"], cacert: "ca", user: "u:secret" }, {}),
      {
        METASTORE_ENDPOINTS: "a:1,b:1",
        METASTORE_CACERT: resolve("ca"),
      },
    );
  });

  it("removes another cluster's password from a child process's environment, but leaves etcdctl its own", async () => {
    const kept = { ETCDCTL_ENDPOINTS: "a:1", ETCDCTL_USER: "u:secret", HOME: "/h" };
    assert.deepEqual(
      await childEnvironment({ endpoints: ["b:1"] }, { ...kept, METASTORE_PASSWORD: "secret" }),
      {
        ...kept,
        METASTORE_ENDPOINTS: "b:1",
      },
    );
  });
});
