/** Helpers for the tests of `mirror` and `bench`. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { type MetaStoreClient, prefix } from "../../../src/client/index.ts";
import { noUserConfig } from "../../support/harness/index.ts";
import { buildCli } from "../support/cli-build.ts";

/** Returns the keys under a prefix as "key=value", with one character for each byte. */
export async function contents(client: MetaStoreClient, under: string): Promise<string[]> {
  const pairs: string[] = [];
  for await (const { message } of client.list(prefix(under))) pairs.push(`${message.key}=${message.value}`);
  return pairs;
}

/** Starts the built CLI, and collects its stdout and stderr. The caller must end the process. */
export async function startCli(args: readonly string[]) {
  const child = spawn(process.execPath, [join(await buildCli(), "bin/run.js"), ...args], {
    env: noUserConfig,
    stdio: ["ignore", "pipe", "pipe"],
  });
  const closed = once(child, "close");
  const cli = {
    output: "",
    /** Sends a signal, and resolves with the exit code. */
    async kill(signal: NodeJS.Signals): Promise<number | null> {
      child.kill(signal);
      await closed;
      return child.exitCode;
    },
  };
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk) => {
      cli.output += chunk;
    });
  }
  return cli;
}
