/**
 * Implements `metastore defrag`, which asks members to return the disk space freed by compaction to the file
 * system.
 */

import { ConnectedCommand, ExitWith, exitCode, formatDuration, isForbidden } from "../cli/framework/index.ts";
import type { MetaStoreError } from "../client/index.ts";

export default class Defrag extends ConnectedCommand {
  static override summary = "Return the disk space freed by compaction to the file system.";
  static override description =
    'Defragments each of the --endpoints in turn. A member may respond slowly in the meantime. For a large --storage rocksdb database, increase --timeout. A member with --storage memory has no space to return. Defragmenting does not reduce quota usage; see "compact --help" for that. With --storage rocksdb, rewriting the database files requires free disk space of the database size plus 96 MiB.';
  static override examples = [
    "<%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --endpoints 10.0.0.1:2379,10.0.0.2:2379 --timeout 5m",
  ];

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Defrag);
    const out = this.outputFor(flags);
    const { client } = await this.connect(flags);
    let failures = 0;
    for (const [endpointIndex, endpoint] of client.endpoints.entries()) {
      const startedMs = performance.now();
      try {
        await client.maintenance.defragment({ endpointIndex });
      } catch (error) {
        // With a single endpoint, report its error as the command's error. A missing permission applies to all.
        if (client.endpoints.length === 1 || this.isOver || isForbidden(error as MetaStoreError)) throw error;
        failures += 1;
        out.notice(`${endpoint}: ${(error as MetaStoreError).message}`);
        continue;
      }
      const tookMs = Math.round(performance.now() - startedMs);
      if (out.isJson) await out.json({ endpoint, tookMs });
      else await out.line(`defragmented ${endpoint} in ${formatDuration(tookMs)}`);
    }
    if (failures > 0) {
      throw new ExitWith(failures === client.endpoints.length ? exitCode.unavailable : exitCode.partial);
    }
  }
}
