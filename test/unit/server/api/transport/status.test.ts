import assert from "node:assert/strict";
import {
  DecodeError,
  type ErrorName,
  errorTable,
  grpcCode,
  RequestError,
  StatusError,
  StorageFailure,
} from "../../../../../src/lib/errors.ts";
import { type Logger, silentLogger } from "../../../../../src/lib/logger.ts";
import { toStatus } from "../../../../../src/server/api/transport/status.ts";

describe("toStatus (converts an error to a gRPC status)", () => {
  it("maps each RequestError to the code and text in the error table", () => {
    for (const name of Object.keys(errorTable) as ErrorName[]) {
      const { code, text } = toStatus(new RequestError(name), silentLogger);
      assert.deepEqual({ code, text }, { code: errorTable[name].grpc, text: errorTable[name].text });
    }
  });

  it("marks only the errors of alarms and quotas as guaranteeing that the request was not applied", () => {
    const unapplied = (Object.keys(errorTable) as ErrorName[]).filter(
      (name) => toStatus(new RequestError(name), silentLogger).isUnapplied,
    );
    assert.deepEqual(unapplied.sort(), ["corrupt", "noSpace", "quotaExceeded"]);
  });

  it("keeps the code and text of a StatusError", () => {
    const error = new StatusError(grpcCode.unimplemented, "not here");
    assert.deepEqual(toStatus(error, silentLogger), { code: grpcCode.unimplemented, text: "not here" });
  });

  it("reports an undecodable request with the same error message as Go's gRPC library", () => {
    assert.deepEqual(toStatus(new DecodeError("a varint is cut short"), silentLogger), {
      code: grpcCode.internal,
      text: "grpc: error unmarshalling request: a varint is cut short",
    });
  });

  it("returns 'server stopped' for a storage failure and hides its details", () => {
    const error = new StorageFailure("fsync of wal 7 failed", "replace the disk");
    assert.deepEqual(toStatus(error, silentLogger), {
      code: grpcCode.unavailable,
      text: "etcdserver: server stopped",
    });
  });

  it("returns only the first line of a system error, as valid Unicode, and logs the whole error", () => {
    const logged: unknown[] = [];
    const log: Logger = { ...silentLogger, error: (_message, fields) => logged.push(fields?.["error"]) };
    const error = Object.assign(new Error("odd \ud800 thing\n    at secret.ts:1"), { code: "EIO" });
    const status = toStatus(error, log);
    assert.deepEqual(status, { code: grpcCode.unknown, text: "odd \ufffd thing" });
    encodeURI(status.text);
    assert.deepEqual(logged, [error]);
    assert.deepEqual(toStatus("text", log), { code: grpcCode.unknown, text: "text" });
  });
});
