import assert from "node:assert/strict";
import { StorageFailure } from "../../../../../src/lib/errors.ts";
import { walFailure } from "../../../../../src/server/storage/wal/failure.ts";
import { SimFsError } from "../../../../simulation/environment/disk.ts";

describe("walFailure (explains write-ahead log errors)", () => {
  it("advises freeing disk space if the error is ENOSPC or EDQUOT", () => {
    for (const code of ["ENOSPC", "EDQUOT"]) {
      const cause = new SimFsError(code, "write", "/data/wal/1");
      const failure = walFailure(cause, "/data/wal");
      assert.match(failure.message, /^no space left for the write-ahead log in \/data\/wal: /);
      assert.match(failure.hint, /Free space/);
      assert.equal(failure.cause, cause);
    }
  });

  it("advises checking the disk if the error is EIO", () => {
    const failure = walFailure(new SimFsError("EIO", "fdatasync", "/data/wal/1"), "/data/wal");
    assert.match(failure.message, /cannot write to the write-ahead log in \/data\/wal: EIO: fdatasync/);
    assert.match(failure.hint, /Check the disk/);
    assert.match(walFailure("no error object", "/data/wal").message, /no error object$/);
  });

  it("returns the error unchanged if it is already a StorageFailure", () => {
    const failure = new StorageFailure("corrupt", "restore a copy");
    assert.equal(walFailure(failure, "/data/wal"), failure);
  });
});
