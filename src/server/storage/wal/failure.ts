/**
 * Produces the error message and the advice that an operator sees when the write-ahead log cannot be
 * written.
 */

import { StorageFailure } from "../../../lib/errors.ts";
import { errorCode } from "../../../lib/fs/fs.ts";

/**
 * Converts an I/O error on the write-ahead log in `directory` to a StorageFailure, which is fatal for the
 * member.
 */
export function walFailure(error: unknown, directory: string): StorageFailure {
  if (error instanceof StorageFailure) return error;
  const reason = error instanceof Error ? error.message : String(error);
  if (errorCode(error) === "ENOSPC" || errorCode(error) === "EDQUOT") {
    return new StorageFailure(
      `no space left for the write-ahead log in ${directory}: ${reason}`,
      "Free space on that file system or enlarge it, then restart the member. Do not delete files in the data directory. Acknowledged writes are safe.",
      { cause: error },
    );
  }
  return new StorageFailure(
    `cannot write to the write-ahead log in ${directory}: ${reason}`,
    "The member stops because the contents of the disk are unknown after a failed write. Check the disk and the kernel log for errors, then restart the member. Acknowledged writes were synced before the failure.",
    { cause: error },
  );
}
