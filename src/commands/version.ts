/** Implements `metastore version`, which prints the client and server versions. */

import { ConnectedCommand } from "../cli/index.ts";
import type { MetaStoreError } from "../client/index.ts";

/** Maximum wait for the server, so that `version` stays fast if no server is running. */
const serverTimeoutMsMax = 1_000;

export default class Version extends ConnectedCommand {
  static override summary = "Print the client and server versions.";
  static override description =
    "The server version is the version of the etcd API that it serves. The exit code is 0 even if no server is reachable.";
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> -o json",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Version);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    const { client, timeoutMs } = connected;
    const ownVersion = this.config.version;
    const endpoint = client.endpoints[0]!;
    const status = await client.maintenance
      .status({ timeoutMs: Math.min(timeoutMs, serverTimeoutMsMax) })
      .catch((error: MetaStoreError) => error);
    if (this.isOver) return;
    const server = status instanceof Error ? undefined : status.version;
    if (out.isJson) {
      await out.json({ client: ownVersion, node: process.versions.node, server: server ?? null, endpoint });
      return;
    }
    await out.line(`metastore ${ownVersion}`);
    if (status instanceof Error) {
      const { causeText } = await import("../cli/errors/connection-diagnosis.ts");
      out.notice(`cannot get the server version from ${endpoint}: ${await causeText(status, connected)}`);
    } else await out.line(`server    ${status.version} (${endpoint})`);
  }
}
