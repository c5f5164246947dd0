/**
 * The CRC-32C checksum, for hashes and file formats that must match etcd's. MetaStore's write-ahead log uses
 * a different checksum (crc32.ts).
 */

import { createCrc } from "./crc.ts";

/** CRC-32C (Castagnoli), which etcd's API uses for its hashes (Maintenance.HashKV). */
export const crc32c = createCrc(0x82f6_3b78);
