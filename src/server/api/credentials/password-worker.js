// Worker thread for passwords.ts. It runs bcrypt, which at the default cost would block the event loop for
// about 100 ms per password. The file is plain JavaScript because TypeScript loaders are not inherited by
// worker threads.

import { parentPort } from "node:worker_threads";
import { compareSync, hashSync } from "bcryptjs";

parentPort?.on("message", ({ password, hash, cost }) => {
  parentPort?.postMessage(
    hash === undefined
      ? { isRight: true, hash: hashSync(password, cost) }
      : { isRight: compareSync(password, hash), hash },
  );
});
