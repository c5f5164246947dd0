import type { Config } from "@oclif/core";
import { UsageError } from "../../lib/errors.ts";
import { suggest } from "./suggestion.ts";

const listHint =
  'metastore get "" --prefix --keys lists every key, metastore get DIR/ --prefix those below one';

/** What people type out of habit, or know from etcdctl, and what does that here. */
const pointers = new Map([
  ["ls", listHint],
  ["list", listHint],
  ["keys", listHint],
  ["kv", "metastore get, put, del and txn are commands of their own"],
  ["members", "metastore member list"],
  ["users", "metastore user list"],
  ["roles", "metastore role list"],
  ["leases", "metastore lease list"],
  ["start", "metastore serve"],
  ["server", "metastore serve"],
  ["stop", "Ctrl-C, kill PID or systemctl stop ends a server in order"],
  ["backup", "metastore snapshot save FILE"],
  ["restore", "metastore snapshot restore FILE --data-dir DIR"],
  ["endpoint", "metastore cluster status and metastore cluster health ask the --endpoints"],
  ["completion", "there is none for the shell yet; metastore --help lists the commands"],
  [
    "lock",
    "no command uses the lock service yet; metastore put KEY VALUE --if-absent --ttl 30s takes a key for a time",
  ],
  [
    "elect",
    "no command uses the election service yet; metastore put KEY VALUE --if-absent --ttl 30s takes a key for a time",
  ],
]);

/** Throws UsageError with what may have been meant, and never a question. `id`: the words before the flags, joined by colons. */
export function commandNotFound({ id, config }: { readonly id: string; readonly config: Config }): never {
  const words = id.split(":");
  const isTopic =
    words.length > 1 &&
    !config.commandIDs.includes(words[0]!) &&
    config.topics.some(({ name }) => name === words[0]);
  const given = words.slice(0, isTopic ? 2 : 1).join(" ");
  throw new UsageError(`there is no command ${JSON.stringify(given)}`, pointers.get(given) ?? nearest());

  function nearest(): string {
    const names = [...new Set(config.commandIDs.map((command) => command.replaceAll(":", " ")))];
    const found = suggest(words.slice(0, 2).join(" "), names) ?? suggest(words[0]!, names);
    return found === undefined
      ? `${config.bin} ${isTopic ? `${words[0]} ` : ""}--help`
      : `${config.bin} ${found}`;
  }
}
