import assert from "node:assert/strict";
import type { Continuity } from "../../../../src/cli/mirror/continuity.ts";
import { DestinationGuard } from "../../../../src/cli/mirror/guard.ts";
import type { KeyValue, MetaStoreClient, TxnResult } from "../../../../src/client/index.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";

describe("The guard of a mirror's destination", () => {
  it("detects another client's put that precedes its own latest write, although the watch has reported neither", async () => {
    const continuity = { noteRevision: () => {} } as unknown as Continuity;
    const guard = new DestinationGuard({} as MetaStoreClient, continuity, 10);
    const result = { succeeded: true, header: { revision: 12 }, responses: [{ kind: "put" }] };
    const written = Promise.resolve(result as unknown as TxnResult);
    guard.track([{ key: fromUtf8("own"), after: fromUtf8("v") }], written);
    await written;
    const writtenAt = (revision: number) => ({ key: Buffer.from("k"), revision }) as KeyValue;
    guard.assertOwn(writtenAt(10));
    guard.assertOwn(writtenAt(12));
    assert.throws(() => guard.assertOwn(writtenAt(11)), /another client changed key "k"/);
  });
});
