/** Starts `metastore playground` for the integration tests. */

import { freePort } from "../../support/harness/ports.ts";
import { startCli } from "./cli-process.ts";

/** The record that the playground prints when it is ready. */
export interface Ready {
  readonly endpoints: string;
  readonly console: string;
  readonly dataDir: string;
  readonly members: readonly { readonly name: string; readonly pid: number; readonly clientUrl: string }[];
}

/** Starts a playground and waits until it is ready. */
export async function play(members: number, port?: number) {
  const playground = await startCli([
    "playground",
    `--members=${members}`,
    `--port=${port ?? (await freePort())}`,
    "--output=json",
  ]);
  await playground.prints("\n", "stdout");
  return { playground, ready: JSON.parse(playground.stdout.split("\n")[0]!) as Ready };
}
