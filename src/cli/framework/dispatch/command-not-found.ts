/** Reports an unknown command and suggests what the user may have meant. */

import type { Config } from "@oclif/core";
import { UsageError } from "../../../lib/errors.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { suggest } from "../errors/suggestion.ts";

/**
 * Returns the hints for commands that users know from etcdctl or other tools, but that have another name here or do not
 * exist.
 */
const commandHints = () =>
  new Map([
    ["list", commandText("ls", "PREFIX")],
    ["keys", commandText("ls", "PREFIX")],
    ["kv", `get, put, del and txn are top-level commands, for example "${commandText("get", "KEY")}"`],
    ["members", commandText("member list")],
    ["users", commandText("user list")],
    ["roles", commandText("role list")],
    ["leases", commandText("lease list")],
    ["start", commandText("serve")],
    ["server", commandText("serve")],
    ["stop", "stop a server gracefully with Ctrl-C, kill PID or systemctl stop"],
    ["backup", commandText("snapshot save", "FILE")],
    ["restore", commandText("snapshot restore", "FILE", ["--data-dir", "DIR"])],
    ["gateway", "etcd's own program works with MetaStore: etcd gateway start --endpoints HOST:PORT"],
    ["grpc-proxy", "etcd's own program works with MetaStore: etcd grpc-proxy start --endpoints HOST:PORT"],
    [
      "endpoint",
      `${commandText("cluster status")} or ${commandText("cluster health")}; both query the --endpoints`,
    ],
  ]);

/**
 * Throws a UsageError for an unknown CLI command, with a hint about what the user may have meant.
 * @param id - The arguments before the first flag, joined by colons.
 */
export function commandNotFound({ id, config }: { readonly id: string; readonly config: Config }): never {
  const words = id.split(":");
  const isTopic =
    words.length > 1 &&
    !config.commandIDs.includes(words[0]!) &&
    config.topics.some(({ name }) => name === words[0]);
  const given = words.slice(0, isTopic ? 2 : 1).join(" ");
  throw new UsageError(`unknown command ${JSON.stringify(given)}`, commandHints().get(given) ?? nearest());

  function nearest(): string {
    const names = [...new Set(config.commandIDs.map((command) => command.replaceAll(":", " ")))];
    const found = suggest(words.slice(0, 2).join(" "), names) ?? suggest(words[0]!, names);
    if (found !== undefined) return commandText(found);
    return isTopic ? commandText(words[0]!, ["--help"]) : commandText("--help");
  }
}
