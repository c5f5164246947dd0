import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type TLSSocket } from "node:tls";
import { SystemClock } from "../../../src/lib/clock.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import {
  type CertifiedKey,
  closeRejectedConnections,
  connectTls,
  listeningOptions,
  secureServer,
  type TlsMaterial,
} from "../../../src/tls/index.ts";
import type { Trust } from "../../../src/tls/source.ts";
import { listenOnLoopback } from "../../support/harness/ports.ts";
import { caFile, certificate, createCa, serialsOf } from "./tls-fixture.ts";

const [oldCa, newCa] = [await createCa("old"), await createCa("new")];
const oldPair = await certificate("old member", { issuer: oldCa });
const newPair = await certificate("new member", { issuer: newCa });
const clock = new SystemClock();

function sourceOf(pair: CertifiedKey) {
  const material: TlsMaterial = { ...pair, ca: caFile(oldCa, newCa) };
  return { rules: { isClientCertRequired: true }, material };
}

describe("Rechecking open TLS connections after the certificate files are reloaded", () => {
  const changes: readonly (readonly [string, Trust, number])[] = [
    ["closes a connection whose CA was removed", { ca: caFile(newCa) }, 1],
    ["closes a connection whose certificate was revoked", { revoked: serialsOf(oldPair) }, 1],
    ["keeps a connection if another CA was removed", { ca: caFile(oldCa) }, 0],
    ["keeps a connection if another certificate was revoked", { revoked: serialsOf(newPair) }, 0],
  ];
  for (const side of ["listening", "dialling"] as const) {
    for (const [behaviour, change, closed] of changes) {
      it(`${behaviour}, on the ${side} side`, async () => {
        const [changing, other] = [sourceOf(newPair), sourceOf(oldPair)];
        const [source, dialling] = side === "listening" ? [changing, other] : [other, changing];
        const server = createServer(listeningOptions(source, 10_000), (socket) =>
          socket.on("error", () => {}).pipe(socket),
        );
        secureServer(server, { source, endpoint: "peer", handshakeMsMax: 10_000, clock, log: silentLogger });
        const socket = connectTls(dialling, { host: "127.0.0.1", port: await listenOnLoopback(server) });
        try {
          assert.equal(await echoes(socket), true);
          const previous = changing.material;
          changing.material = { ...previous, ...change };
          assert.equal(await closeRejectedConnections(changing, previous, clock), closed);
          assert.equal(await echoes(socket), closed === 0);
        } finally {
          socket.destroy();
          server.close();
        }
      });
    }
  }
});

function echoes(socket: TLSSocket): Promise<boolean> {
  if (socket.destroyed) return Promise.resolve(false);
  socket.write("ping");
  return Promise.race([once(socket, "data").then(() => true), once(socket, "close").then(() => false)]).catch(
    () => false,
  );
}
