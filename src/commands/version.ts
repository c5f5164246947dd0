/** Implements `metastore version`, which prints the client and server versions. */

import { type Connected, ConnectedCommand } from "../cli/framework/index.ts";
import { MetricsRequester } from "../monitor/index.ts";

/** The wait for the server without `--timeout`. It is short, so that `version` stays fast if no server is running. */
const defaultTimeoutMs = 1_000;

export default class Version extends ConnectedCommand {
  static override summary = "Print the client and server versions.";
  static override description =
    "Shows the first of the --endpoints that responds: its MetaStore release and the version of the etcd API that it serves. In JSON, these are the fields server and etcdApi. The release is missing if the server is etcd, or does not serve /metrics on its client address. The exit code is 0 even if no server is reachable.";
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> -o json",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Version);
    const out = this.outputFor(flags);
    const connected = await this.connect(flags);
    const timeoutMs = connected.isTimeoutSet ? connected.timeoutMs : defaultTimeoutMs;
    const client = this.config.version;
    const results = await connected.client.maintenance.endpointStatusUntil(
      (each) => each.some(({ status }) => status),
      { timeoutMs },
    );
    const { endpoint, endpointIndex, status, error } = results.find((each) => each.status) ?? results[0]!;
    const release = status && (await releaseAt(endpointIndex, connected, timeoutMs));
    if (this.isOver) return;
    if (out.isJson) {
      const server = { server: release ?? null, etcdApi: status?.version ?? null, endpoint };
      await out.json({ client, node: process.versions.node, ...server });
      return;
    }
    await out.line(`metastore ${client}`);
    if (status !== undefined) {
      const product = release === undefined ? "" : `MetaStore ${release}, `;
      await out.line(`server    ${product}etcd API ${status.version} (${endpoint})`);
    } else if (error !== undefined) {
      const { causeText } = await import("../cli/framework/errors/connection-diagnosis.ts");
      out.notice(`cannot get the server version from ${endpoint}: ${await causeText(error, connected)}`);
    }
  }
}

/** Returns the MetaStore release of the server at one of the endpoints, or undefined if it reports none. */
async function releaseAt(
  endpointIndex: number,
  { client, library, options }: Connected,
  timeoutMs: number,
): Promise<string | undefined> {
  const endpoint = library.parseEndpoints(options.endpoints ?? client.endpoints)[endpointIndex]!;
  const requester = new MetricsRequester(options.tls);
  try {
    return (await requester.metrics(endpoint, timeoutMs))?.metastoreVersion;
  } finally {
    requester.close();
  }
}
