/** Implements `metastore archive verify`, which checks that an archive restores to the cluster's data. */

import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { Args } from "@oclif/core";
import { chainSource, pointText, verifyArchive } from "../../cli/archive/index.ts";
import { identitiesOf, identityFlags, openStore } from "../../cli/archive/store/index.ts";
import { ConnectedCommand, restartWithHeap } from "../../cli/framework/index.ts";
import { byteProgress } from "../../cli/framework/terminal/progress.ts";
import { SystemClock } from "../../lib/clock.ts";

/** Minimum timeout for the cluster's hash, for which a member reads its whole store. */
const HASH_TIMEOUT_MS_MIN = 600_000;

export default class ArchiveVerify extends ConnectedCommand {
  static override summary = "Restore the newest point of an archive and compare it with the cluster.";
  static override description =
    `The newest chain is downloaded, decrypted and replayed, and the hash of its keys and their history is compared with the cluster's at the same revision. The hash does not cover leases and users. Clients may keep writing. If the cluster has already compacted that revision, the command waits up to 30 s for the archiver to store a newer one. It needs the root role.

The exit code is 0 only if the hashes are equal, 6 if they differ, 8 if a compaction has prevented the comparison, and 74 if the chain is damaged. An old archive can still match, so also check its age with archive status.

More than 64 MiB of data is replayed in a temporary directory in TMPDIR if RocksDB is installed, and otherwise in memory. That directory is private but not encrypted. If the command is killed, the next run removes it.`;
  static override examples = [
    "<%= config.bin %> <%= command.id %> s3://bucket/prod --identity key.txt --endpoints 10.0.0.1:2379",
  ];
  static override args = {
    url: Args.string({
      required: true,
      ignoreStdin: true,
      description: "The archive: a directory or s3://BUCKET/PATH.",
    }),
  };
  static override flags = identityFlags;

  readonly #abort = new AbortController();
  #verifying: Promise<unknown> | undefined;

  protected override async execute(): Promise<void> {
    const { args, flags } = await this.parse(ArchiveVerify);
    const out = this.outputFor(flags);
    const server = await import("../../server/index.ts");
    restartWithHeap(this.config, server.largerHeapBytes());
    const { signal } = this.#abort;
    const identities = await identitiesOf(flags);
    const store = await openStore(args.url, { access: "read" });
    const { client, timeoutMs } = await this.connect(flags);
    // This call needs the root role and reads little, so that a missing permission is reported before the replay.
    await client.auth.roleList({ signal });
    const { timelineId } = (await client.kv.range("\0", { signal })).header;
    const onProgress = byteProgress(out, "replaying");
    const scratch = { clock: new SystemClock(), scratchParent: tmpdir(), signal };
    signal.throwIfAborted();
    const verifying = verifyArchive({
      store,
      signal,
      timelineId,
      replay: ({ chain, target }, use) => {
        const source = chainSource({ store, chain, identities, signal, onProgress });
        return server.replayArchive({ ...scratch, source, target }, use);
      },
      hashKv: async (revision) => {
        out.progress("comparing the hashes");
        await client.ready({ signal });
        return client.maintenance.hashKv(revision, {
          signal,
          timeoutMs: Math.max(timeoutMs, HASH_TIMEOUT_MS_MIN),
        });
      },
      pause: () => {
        out.progress("waiting for the archiver");
        return sleep(1_000, undefined, { signal });
      },
    });
    this.#verifying = verifying.catch(() => undefined);
    const verified = await verifying.finally(() => out.progress(undefined));
    const { chainId, revision, timeMs, hash } = verified;
    if (out.isJson) await out.json({ chain: chainId, revision, time: new Date(timeMs).toISOString(), hash });
    else await out.line(`Chain ${chainId} matches the cluster: ${pointText(verified)}, hash ${hash}`);
  }

  /** Aborts a verification in progress and waits until its temporary files have been removed. */
  protected override async dispose(): Promise<void> {
    this.#abort.abort();
    await this.#verifying;
    await super.dispose();
  }
}
