/** Compares how far back undo reaches at several endpoints. Each member has its own change log, so one can have what another lacks. */

import type { MetaStoreClient } from "../../client/index.ts";
import { type Connected, withNewClient } from "./connected.ts";
import { shellWord } from "./output/escape.ts";

/** Time after which a silent member counts as down. */
const RESPONSE_MS_MAX = 3_000;

export type Reach = Awaited<ReturnType<MetaStoreClient["undoReach"]>>;

/** Returns the user's endpoints, with their schemes. */
export function givenEndpoints({ client, options }: Connected): string[] {
  return [options.endpoints ?? client.endpoints].flat().flatMap((list) => list.split(","));
}

/** Returns the reach at an endpoint, or else of the member that the command uses. Returns undefined if the request fails. */
export function readReach(connected: Connected, endpoint?: string): Promise<Reach | undefined> {
  const timeoutMs = Math.min(connected.timeoutMs, RESPONSE_MS_MAX);
  const read = (client: MetaStoreClient) => client.undoReach({ timeoutMs });
  const reach = endpoint === undefined ? read(connected.client) : withNewClient(connected, read, [endpoint]);
  return reach.catch(() => undefined);
}

/** Returns advice that names the user's endpoint with the longest history, if that is longer than the one that the command reads. */
export async function longerHistoryAdvice(connected: Connected): Promise<string | undefined> {
  const endpoints = givenEndpoints(connected);
  if (endpoints.length < 2 || connected.changesPath !== undefined) return undefined;
  const own = await readReach(connected);
  if (own === undefined) return undefined;
  const reaches = await Promise.all(endpoints.map((endpoint) => readReach(connected, endpoint)));
  const revisions = reaches.map((reach) =>
    reach?.header.clusterId === own.header.clusterId ? reach.revision : own.revision,
  );
  const oldest = Math.min(...revisions);
  if (oldest >= own.revision) return undefined;
  return `use --endpoints ${shellWord(endpoints[revisions.indexOf(oldest)]!)}, which has every change after revision ${oldest}`;
}
