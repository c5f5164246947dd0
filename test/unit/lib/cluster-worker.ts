/**
 * A program for bind.test.ts. Its primary process starts one worker of `node:cluster`, which binds a port twice and
 * locks the directory in its argument. The worker prints the results as JSON.
 */

import cluster from "node:cluster";
import { readdirSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { bind } from "../../../src/lib/bind.ts";
import { errorCode } from "../../../src/lib/errors.ts";
import { lockFile } from "../../../src/lib/fs/file-lock.ts";

if (cluster.isPrimary) {
  const worker = cluster.fork();
  // The primary holds no descriptor for a port that the worker has bound itself.
  worker.on("message", () => worker.send(process.getActiveResourcesInfo().includes("TCPServerWrap")));
} else {
  const directory = process.argv[2]!;
  const [first, heir] = [createServer(), createServer()];
  await bind(first, { host: "127.0.0.1", port: 0 });
  await bind(heir, first);
  const { port } = heir.address() as AddressInfo;
  const secondBind = await bind(createServer(), { host: "127.0.0.1", port }).catch(errorCode);
  const isInPrimary = await new Promise((resolve) => process.once("message", resolve).send?.("ask"));
  await lockFile(join(directory, "lock"));
  const isLockSocket = readdirSync(directory, { withFileTypes: true })[0]?.isSocket();
  process.stdout.write(JSON.stringify({ secondBind, isInPrimary, isLockSocket }), () => process.exit());
}
