/** The file system of a test cluster, whose files are temporary. */

import type { FsFile, OpenOptions } from "../lib/fs/fs.ts";
import { NodeFs } from "../server/index.ts";

/**
 * Uses the real file system, but skips fsync. The data survives the restart of a member, which is all that a
 * test cluster needs, but not a power failure.
 */
export class ScratchFs extends NodeFs {
  constructor() {
    super(process.platform, false);
  }

  override async open(path: string, options: OpenOptions): Promise<FsFile> {
    const file = await super.open(path, { ...options, durable: false });
    return Object.assign(file, { sync: async () => {} });
  }

  override async syncDirectory(): Promise<void> {}
}
