import { ConnectedCommand, ExitWith, exitCode, formatDuration } from "../cli/index.ts";
import type { MetaStoreError } from "../client/index.ts";

export default class Defrag extends ConnectedCommand {
  static override summary = "Give the space that compaction freed back to the disk.";
  static override description =
    "Each of the --endpoints does it, one after the other, and may answer slowly meanwhile; give a large --storage rocksdb time with --timeout. A member with --storage memory has nothing to give back. It does not lower what counts against the quota: delete and compact for that. With --storage rocksdb it is rejected unless the free disk space exceeds the size of the database by 96 MiB.";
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
        // With one endpoint its failure is that of the command.
        if (client.endpoints.length === 1 || this.isOver) throw error;
        failures += 1;
        out.notice(`${endpoint}: ${(error as MetaStoreError).message}`);
        continue;
      }
      const tookMs = Math.round(performance.now() - startedMs);
      if (out.isJson) await out.json({ endpoint, tookMs });
      else await out.line(`${endpoint} has given back what was free, in ${formatDuration(tookMs)}`);
    }
    if (failures > 0) {
      throw new ExitWith(failures === client.endpoints.length ? exitCode.unavailable : exitCode.partial);
    }
  }
}
