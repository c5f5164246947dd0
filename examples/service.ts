// Registers an instance, follows its configuration, and calls `lead` each time the instance is elected.
import { json, type Leadership, type Mirror, type Namespace } from "metastore-kv";

type Lead = (leader: Leadership, config: Mirror<unknown>) => Promise<unknown>;

export async function runService(client: Namespace, name: string, url: string, lead: Lead) {
  await using session = client.session({ ttl: 10 });
  await session.register(`services/api/${name}`, JSON.stringify({ url }));
  await using config = await client.mirror("config/", json());
  await client.election("api-leader").run((leader) => lead(leader, config), { value: name });
}
