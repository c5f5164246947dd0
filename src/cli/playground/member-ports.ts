/** Chooses free loopback ports for the local test cluster that `metastore playground` starts. */

import { createServer } from "node:net";
import { bind } from "../../lib/bind.ts";

/** Ports of one member on the loopback interface. */
export interface MemberPorts {
  readonly client: number;
  readonly peer: number;
}

/** Step between the client ports that are tried for the members, which gives 2379, 2479, 2579 and so on. */
const stepPorts = 100;
const portMax = 65_535;

/**
 * Returns a free pair of ports for each of `count` members. Client ports start at `first` and increase in
 * steps of 100; the peer port is the client port plus one. A pair is skipped if either port is in use.
 * @throws Error if there are not enough free ports.
 */
export async function choosePorts(count: number, first: number): Promise<MemberPorts[]> {
  const chosen: MemberPorts[] = [];
  // If the sequence reaches the highest port, shift it by two ports and try again.
  for (let shift = 0; shift < stepPorts; shift += 2) {
    for (let client = first + shift; client < portMax; client += stepPorts) {
      if (chosen.length === count) return chosen;
      if ((await isFree(client)) && (await isFree(client + 1))) chosen.push({ client, peer: client + 1 });
    }
  }
  throw new Error(`cannot find ${count} pairs of free ports starting at ${first}`);
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    bind(server, { host: "127.0.0.1", port }).then(
      () => server.close(() => resolve(true)),
      () => resolve(false),
    );
  });
}
