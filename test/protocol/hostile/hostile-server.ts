/**
 * The server that `hostile-frames.ts` forks and attacks: one transport that serves the synthetic methods on a
 * plaintext port and a TLS port. It reports its ports over IPC, then replies to each IPC message with its
 * call counts.
 */

import { readFileSync } from "node:fs";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { disableMarkingTasks, limitHeapGrowth } from "../../../src/lib/gc-tuning.ts";
import { limits } from "../../../src/lib/limits.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { defaultConfig } from "../../../src/server/config/index.ts";
import { createMemory } from "../../support/client-memory.ts";
import { syntheticMethods } from "../synthetic-methods.ts";
import { transportNamed } from "../transports.ts";
import { FastClock } from "./fast-clock.ts";

export interface ServerPorts {
  readonly plain: number;
  readonly tls: number;
}

/** An IPC request. The reply to both is the call counts; "collect" runs a garbage collection first. */
export type ServerRequest = "numbers" | "collect";

export interface CallCounts {
  readonly openCalls: number;
  readonly openedCalls: number;
}

const SPEEDUP = 10;

// Use the same V8 settings as `metastore serve`.
disableMarkingTasks(process.execArgv);
limitHeapGrowth(process.execArgv);

const tlsFile = (name: string): Buffer =>
  readFileSync(new URL(`../../support/fixtures/tls/${name}`, import.meta.url));

let openCalls = 0;
let openedCalls = 0;
const transport = transportNamed(process.argv[2] ?? "grpc-js")(syntheticMethods, {
  host: "127.0.0.1",
  port: 0,
  messageBytesMax: limits.requestSizeBytesMax + limits.grpcOverheadBytes,
  headerBytesMax: limits.headerBytesMax,
  config: defaultConfig({ concurrentStreamsMax: 20_000 }),
  tls: undefined,
  alsoListen: [
    {
      host: "127.0.0.1",
      port: 0,
      tls: {
        rules: { isClientCertRequired: false },
        material: { cert: tlsFile("localhost.cert.pem"), key: tlsFile("localhost.key.pem") },
      },
    },
  ],
  onHttp1: (socket) => {
    socket.on("error", () => {});
    socket.end("HTTP/1.1 404 Not Found\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
  },
  observer: {
    started: () => {
      openCalls++;
      openedCalls++;
    },
    handled: () => {
      openCalls--;
    },
    received: () => {},
    sent: () => {},
  },
  clock: new FastClock(SPEEDUP),
  memory: createMemory(new FastClock(SPEEDUP), { bytesMax: 512 << 20 }),
  log: silentLogger,
});
await transport.listen();

setFlagsFromString("--expose-gc");
const collect = runInNewContext("gc") as () => void;
process.on("message", (request: ServerRequest) => {
  if (request === "collect") collect();
  process.send?.({ openCalls, openedCalls } satisfies CallCounts);
});
process.on("disconnect", () => void transport.close(0));
const [plain = 0, tls = 0] = transport.ports;
process.send?.({ plain, tls } satisfies ServerPorts);
