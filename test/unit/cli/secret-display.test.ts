import assert from "node:assert/strict";
import { questionFor } from "../../../src/cli/plans/index.ts";
import { type BrowserState, initialBrowserState } from "../../../src/cli/tui/browser/state.ts";
import { ValuePaneCache } from "../../../src/cli/tui/browser/value-pane.ts";
import { KeyValue } from "../../../src/client/index.ts";
import { type ByteString, toBytes } from "../../../src/lib/bytes.ts";
import { holdsSecret } from "../../../src/lib/text/kubernetes-secret.ts";
import type { Step } from "../../../src/plan/index.ts";
import { storedData } from "../../support/kubernetes-protobuf.ts";
import { assertNoPassword, secretsWith } from "../../support/kubernetes-secrets.ts";

const later = new Map(secretsWith("hunter-later"));

describe("The display of a Kubernetes Secret", () => {
  for (const [key, before] of secretsWith("hunter-earlier")) {
    const after = later.get(key)!;

    it(`masks ${key} in the question before a write or a conflict`, async () => {
      for (const action of ["overwrite", "conflict"])
        for (const values of [
          { before, after },
          { before, after: "{}" },
          { before: "{}", after },
        ]) {
          const { details } = await questionFor([{ action, key, modRevision: 2, ...values } as Step]);
          assertNoPassword(details!.join("\n"));
          assert.doesNotMatch(details!.join("\n"), /password: (?!\(hidden)/);
        }
    });

    it(`masks ${key} in each format of the key browser's history`, () => {
      const kv = new KeyValue({
        key: key as ByteString,
        value: after,
        createRevision: 2,
        modRevision: 3,
        version: 2,
        lease: 0n,
      });
      const start = initialBrowserState("" as ByteString, false);
      for (const format of [undefined, "diff", "text", "json", "hex"])
        for (const previous of [toBytes(before), undefined, "compacted"]) {
          const state = {
            ...start,
            tree: { ...start.tree, rows: [{ type: "key", path: key }] },
            history: { version: { change: { type: "put", kv, revision: 3 }, before: previous } },
            format,
          } as unknown as BrowserState;
          const { body } = new ValuePaneCache().get(state, 200);
          const rows = Array.from({ length: body.rowCount }, (_, index) => body.row(index));
          const text = rows
            .flat()
            .map((segment) => segment.text)
            .join("");
          assert.match(text, /hidden/i);
          assertNoPassword(text);
        }
    });
  }

  it("does not apply to other objects, even if they refer to a Secret", () => {
    const gateway = {
      apiVersion: "v1",
      kind: "Gateway",
      metadata: {},
      spec: { kind: "Secret", name: "tls" },
    };
    for (const value of [JSON.stringify(gateway), storedData("ConfigMap", { kind: "Secret" }), "Secret"])
      assert.equal(holdsSecret(value), false, value);
  });
});
