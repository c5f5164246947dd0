/** Helpers for the tests of `mirror`. */

import { type MetaStoreClient, prefix } from "../../../src/client/index.ts";

/** Returns the keys under a prefix as "key=value", with one character for each byte. */
export async function contents(client: MetaStoreClient, under: string): Promise<string[]> {
  const pairs: string[] = [];
  for await (const { message } of client.list(prefix(under))) pairs.push(`${message.key}=${message.value}`);
  return pairs;
}
