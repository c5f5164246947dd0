// Child process of disk-database.test.ts. It writes to the RocksDB database in the given directory until it
// is killed.
import { openRocksDatabase } from "../../src/server/storage/disk/rocks/rocks-database.ts";
import { writeNumbered } from "./disk-database-suite.ts";

// The write buffer is small, so that RocksDB flushes tables between synced writes.
const database = await openRocksDatabase({
  path: process.argv[2]!,
  cacheSizeBytes: 1 << 20,
  writeBufferSizeBytes: 64 << 10,
});
await writeNumbered(database, (number, isSynced) => {
  if (isSynced) process.send?.(number);
});
