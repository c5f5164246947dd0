/** Adapts the cases of every hostile suite to a real member, and lists them with `port-attacks.ts`. */

import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { rpcTable } from "../../../src/server/api/index.ts";
import { makeScript } from "../../protocol/fuzz/fuzz-frames.ts";
import { HostileConnection } from "../../protocol/hostile/hostile-connection.ts";
import { frameCases } from "../../protocol/hostile/hostile-frame-cases.ts";
import { call, PREFACE, settings } from "../../protocol/http2-frames.ts";
import { Random } from "../../protocol/random.ts";
import { putMessage } from "../../support/harness/index.ts";
import { hostileCases } from "../crash/hostile-cases.ts";
import { memoryAttacks, runMemoryAttack } from "../crash/memory-attacks.ts";
import type { Attack, Target } from "./attack.ts";
import { portAttacks } from "./port-attacks.ts";

const FLOOD_MS = 2_000;
const FUZZ_CONNECTIONS = 16;
const FUZZ_LINGER_MS = 50;
const rpcPaths = rpcTable.map(({ path }) => path);
const validSession = Buffer.concat([
  PREFACE,
  settings(),
  call(1, "/etcdserverpb.KV/Put", putMessage("k", "v", 0).encode()),
]);

const endpointOf = ({ plainPort }: Target): string => `127.0.0.1:${plainPort}`;

async function fuzz({ plainPort, seed }: Target): Promise<void> {
  const sockets = Array.from({ length: FUZZ_CONNECTIONS }, (_, number) => {
    const { pieces, neverReads } = makeScript(new Random(seed, number), rpcPaths, [validSession]);
    const socket = connect(plainPort, "127.0.0.1").on("error", () => {});
    for (const piece of pieces) socket.write(piece);
    return neverReads ? socket : socket.resume();
  });
  await sleep(FUZZ_LINGER_MS);
  for (const socket of sockets) socket.destroy();
}

export const allAttacks: readonly Attack[] = [
  ...portAttacks,
  { name: "fuzz: HTTP/2 frames", run: fuzz },
  ...memoryAttacks.map(
    (attack): Attack => ({
      name: `memory: ${attack.name}`,
      run: (target) =>
        runMemoryAttack(attack, { endpoint: endpointOf(target), token: target.token }, target.signal),
    }),
  ),
  ...hostileCases.map(
    ({ name, run }): Attack => ({
      name: `hostile: ${name}`,
      run: async (target) => {
        const { release } = await run(endpointOf(target));
        await sleep(FLOOD_MS);
        release();
      },
    }),
  ),
  ...frameCases.map(
    ({ name, run }): Attack => ({
      name: `frames: ${name}`,
      run: ({ plainPort, port }) =>
        run({
          ports: { plain: plainPort, tls: port.number },
          isStrict: false,
          floodMs: FLOOD_MS,
          open: (options) => HostileConnection.open(plainPort, { ...options, isTls: false }),
          callCounts: () => Promise.reject(new Error("a real member does not report its calls")),
        }),
    }),
  ),
];
