/** A child process of `run.ts`. It runs the attacks that it is ordered to, one after the other, and exits. */

import { once } from "node:events";
import { type AddressInfo, createServer, Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { allAttacks } from "./all-attacks.ts";
import type { Attack, Orders, Port, StepReport, Target } from "./attack.ts";

const ROUND_PAUSE_MS = 20;

// The attacks come from several suites and open sockets in many ways, so they are tracked where all of them connect.
const sockets: Socket[] = [];
const { connect } = Socket.prototype;
Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
  sockets.push(this);
  return Reflect.apply(connect, this, args);
};
// An attack whose sockets are destroyed fails in arbitrary places.
process.on("uncaughtException", () => {});
process.on("disconnect", () => process.exit());

/** Returns a port on which `port` can be reached without TLS. */
async function plainPortOf({ number, tls }: Port, signal: AbortSignal): Promise<number> {
  if (tls === undefined) return number;
  const relay = createServer((client) => {
    const member = connectTls({ ...tls, host: "127.0.0.1", port: number, rejectUnauthorized: false });
    for (const socket of [client, member])
      socket.on("error", () => {}).on("close", () => [client.destroy(), member.destroy()]);
    client.pipe(member).pipe(client);
  });
  await once(relay.listen({ host: "127.0.0.1", port: 0, signal }), "listening");
  return (relay.address() as AddressInfo).port;
}

async function repeat(attack: Attack, target: Target): Promise<void> {
  for (let round = 0; !target.signal.aborted; round++) {
    await attack.run({ ...target, seed: target.seed + round }).catch(() => {});
    await sleep(ROUND_PAUSE_MS);
  }
}

const [{ steps, stepMs, ...shared }] = (await once(process, "message")) as [Orders];
for (const { attack: name, ports } of steps) {
  const attack = allAttacks.find((each) => each.name === name)!;
  const step = new AbortController();
  const { signal } = step;
  for (const port of ports)
    void repeat(attack, { ...shared, port, plainPort: await plainPortOf(port, signal), signal });
  await sleep(stepMs);
  const sentBytes = sockets.reduce((sum, socket) => sum + (socket.bytesWritten || 0), 0);
  const report: StepReport = { attack: name, connections: sockets.length, sentBytes };
  step.abort();
  for (const socket of sockets.splice(0)) socket.destroy();
  await new Promise((resolve) => process.send?.(report, resolve));
}
process.exit();
