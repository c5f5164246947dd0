import { isDeepStrictEqual } from "node:util";
import type { RangeResponse } from "../../../src/codec/index.ts";
import { RequestError, StorageFailure } from "../../../src/lib/errors.ts";
import type { Store } from "../../../src/server/mvcc/index.ts";
import type { KeyValueSeen } from "../../support/checkers/index.ts";
import { keyValueSeen, rangeRequest } from "../workload/requests.ts";
import type { GoldenHistory } from "./golden-history.ts";
import { InvariantBroken, type Tripwire } from "./violation.ts";

const ALL = "\0";

/**
 * Reads each key, and all at once, just before another state takes the place of this one: whoever has asked is told of the
 * state that he asked, however late his read is.
 */
export function readBesideRestore(
  store: Store,
  { golden, tripwire }: { readonly golden: GoldenHistory; readonly tripwire: Tripwire },
): void {
  const revision = store.currentRevision;
  const content = golden.contentAt(revision);
  const read = (key: string, rangeEnd: string, expected: readonly KeyValueSeen[]): void => {
    const check = ({ kvs }: RangeResponse): void => {
      if (isDeepStrictEqual(kvs.map(keyValueSeen), expected)) return;
      const detail = `${kvs.length} of ${expected.length} keys from ${JSON.stringify(key)} on at ${revision}`;
      tripwire.guard(() => tripwire.fail("a read beside an installed snapshot is right", detail));
    };
    const failed = (error: Error): void => {
      // A member whose disk fails ends, and says so itself.
      if (error instanceof StorageFailure) return;
      // One that takes many turns is refused when another state takes the place of what it reads: whoever asks may ask again.
      if (error instanceof RequestError && error.code === "leaderChanged") return;
      const invariant = "a read beside an installed snapshot does not fail";
      tripwire.broken ??= new InvariantBroken(invariant, error.stack ?? error.message);
    };
    Promise.resolve(store.range(rangeRequest(key, rangeEnd, revision))).then(check, failed);
  };
  for (const kv of content) read(kv.key, "", [kv]);
  read(ALL, ALL, content);
}
