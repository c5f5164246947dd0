/** Checks that errors about misplaced secrets do not repeat the secret, because applications log errors. */

import assert from "node:assert/strict";
import { inspect } from "node:util";
import { clientPemFlags, readCaFile } from "../../../src/cli/framework/input/pem-files.ts";
import { withEnvironment } from "../../../src/client/client.ts";
import { connect } from "../../../src/client/index.ts";
import { parseTxn } from "../../../src/commands/txn.ts";

const secret = "987654";
const pem = `-----BEGIN PRIVATE KEY-----\n${secret}\n-----END PRIVATE KEY-----\n`;

describe("An error message does not contain", () => {
  const client = connect("127.0.0.1:1");
  const cases: Record<string, () => unknown> = {
    "a password in a string that is given as user": () => connect({ user: `root:${secret}` as never }),
    "a private key that is given as tls": () => connect({ tls: pem as never }),
    "a numeric password": () => connect({ user: { name: "root", password: Number(secret) as never } }),
    "a numeric password of a new user": () => client.auth.userAdd("app", Number(secret) as never),
    "a password in an endpoint": () => connect(`https://root:${secret}@host:2379`),
    "a password with a comma in an endpoint": () => connect(`https://root:${secret},x@host:2379`),
    "a private key in METASTORE_KEY": () => withEnvironment({}, { METASTORE_KEY: pem }),
    "a private key that the CLI is given as a path": () => readCaFile(pem, clientPemFlags),
    "a value from a transaction in invalid JSON": () => parseTxn(`{"a": x${secret}}`, "json"),
    "a value from a transaction in invalid YAML": () => parseTxn(`a: b: ${secret}`, "yaml"),
  };
  for (const [title, call] of Object.entries(cases)) {
    it(title, () =>
      assert.rejects(
        async () => call(),
        (error) => !inspect(error).includes(secret),
      ),
    );
  }
});
