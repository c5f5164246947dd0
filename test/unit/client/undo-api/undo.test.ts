import assert from "node:assert/strict";
import { caveatLine } from "../../../../src/client/undo-api/undo.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";

describe("A caveat in the client", () => {
  it("names the busy keys that the CLI and the console name", () => {
    const keys = [fromUtf8("jobs/é"), fromUtf8("a\nb")];
    assert.match(
      caveatLine({ kind: "nearbyBusyKeys", effect: "note", keys, stamp: {} }),
      /busy keys.*"jobs\/é", "a\\nb"/,
    );
    const writes = keys.map((key) => ({ key, spans: [{ from: 5, to: 5 }] }));
    assert.match(caveatLine({ kind: "busyKeys", effect: "note", writes }), /wrote.*"jobs\/é", "a\\nb"/);
  });
});
