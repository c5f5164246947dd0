import { lookup } from "node:dns/promises";
import { isIP, type ListenOptions, type Server } from "node:net";

/**
 * Has `server` listen at an address, or in the place of another server. Rejects with the system's error; `onError` hears of those
 * that come later, of connections that could not be accepted.
 */
export function bind(
  server: Server,
  at: ListenOptions | Server,
  onError: (error: Error) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen(at, () => {
      server.off("error", reject).on("error", onError);
      resolve();
    });
  });
}

/** The address to bind for `host`, none for all of them; of a name with several, an IPv4 one, as Go's listeners choose. */
export async function addressOf(host: string): Promise<Pick<ListenOptions, "host">> {
  const bare = host.startsWith("[") && host.endsWith("]") ? host.slice(1, -1) : host;
  if (bare === "") return {};
  if (isIP(bare) !== 0) return { host: bare };
  const addresses = await lookup(bare, { all: true });
  const chosen = addresses.find((address) => address.family === 4) ?? addresses[0];
  return { host: chosen?.address ?? bare };
}
