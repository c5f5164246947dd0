import { createCrc } from "./crc.ts";

/** CRC-32C (Castagnoli), which etcd's API uses for its hashes (Maintenance.HashKV). */
export const crc32c = createCrc(0x82f6_3b78);
