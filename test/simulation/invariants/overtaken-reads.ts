import { isDeepStrictEqual } from "node:util";
import type { RangeResponse } from "../../../src/codec/index.ts";
import { RequestError, StorageFailure } from "../../../src/lib/errors.ts";
import type { Store } from "../../../src/server/mvcc/index.ts";
import type { KeyValueSeen } from "../../support/checkers/index.ts";
import { keyValueSeen, rangeRequest } from "../workload/requests.ts";
import type { GoldenHistory } from "./golden-history.ts";
import { InvariantViolation, type ViolationRecorder } from "./violation.ts";

const ALL = "\0";

/**
 * Checks reads that overlap a snapshot installation. Call it just before the store's state is replaced.
 *
 * It reads each key individually and all keys together. Every read must return the state at the time it was
 * issued, however late it completes.
 */
export function readDuringRestore(
  store: Store,
  {
    golden,
    violationRecorder,
  }: { readonly golden: GoldenHistory; readonly violationRecorder: ViolationRecorder },
): void {
  const revision = store.currentRevision;
  const content = golden.contentAt(revision);
  const read = (key: string, rangeEnd: string, expected: readonly KeyValueSeen[]): void => {
    const check = ({ kvs }: RangeResponse): void => {
      if (isDeepStrictEqual(kvs.map(keyValueSeen), expected)) return;
      const detail = `read ${kvs.length} keys, expected ${expected.length}, starting at ${JSON.stringify(key)} at revision ${revision}`;
      violationRecorder.guard(() =>
        violationRecorder.fail("a read during a snapshot installation is correct", detail),
      );
    };
    const failed = (error: Error): void => {
      // A member whose disk fails exits and reports the failure itself.
      if (error instanceof StorageFailure) return;
      // A read that spans several event-loop iterations is rejected when the state is replaced. So is every read
      // after the memory engine has released its records. The client can retry it.
      if (error instanceof RequestError && error.code === "leaderChanged") return;
      const invariant = "a read during a snapshot installation does not fail";
      violationRecorder.first ??= new InvariantViolation(invariant, error.stack ?? error.message);
    };
    (async () => await store.range(rangeRequest(key, rangeEnd, revision)))().then(check, failed);
  };
  for (const kv of content) read(kv.key, "", [kv]);
  read(ALL, ALL, content);
}
