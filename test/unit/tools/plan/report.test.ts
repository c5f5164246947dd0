import assert from "node:assert/strict";
import { Output } from "../../../../src/tools/cli/output/output.ts";
import { printReport, questionFor } from "../../../../src/tools/plan/report.ts";
import type { Journal } from "../../../../src/undo/plan/journal.ts";
import type { Step } from "../../../../src/undo/plan/plan.ts";

const creation = (key: string, after = "k8s\0") =>
  ({ action: "create", key, modRevision: 0, before: undefined, after }) as Step;

describe("questionFor", () => {
  it("names every resource and namespace of Kubernetes, however many objects precede it", () => {
    const { action, details } = questionFor([
      ...Array.from({ length: 300 }, (_, index) => creation(`/registry/configmaps/shop/item-${index}`)),
      creation("/registry/configmaps/other/kube-root-ca.crt"),
      creation("/registry/secrets/shop/password", "k8s:enc:aescbc:v1:"),
      creation("/registry/services/specs/shop/web"),
      creation("/registry/example.com/widgets/shop/blue", '{"apiVersion":"example.com/v1"}'),
      creation("/registry/example.com/regions/north", '{"apiVersion":"example.com/v1"}'),
      creation("/registry/namespaces/shop"),
    ]);
    assert.equal(action, "create 306 keys");
    assert.deepEqual(details, [
      "create     configmaps in namespace other: kube-root-ca.crt",
      "create     configmaps in namespace shop: item-0 and 299 more",
      "create     namespaces: shop",
      "create     regions.example.com: north",
      "create     secrets in namespace shop: password",
      "create     services in namespace shop: web",
      "create     widgets.example.com in namespace shop: blue",
    ]);
  });

  it("shows the key and the value if another application uses /registry/", () => {
    const { details } = questionFor([creation("/registry/web/eu/host-1", "10.0.0.1")]);
    assert.deepEqual(details, ['create     /registry/web/eu/host-1: "10.0.0.1"']);
  });
});

describe("printReport on a terminal", () => {
  async function listedKeys(isPlanShown: boolean): Promise<string[]> {
    const lines: string[] = [];
    const stream = { isTTY: true, write: (chunk: string | Uint8Array) => lines.push(`${chunk}`) > 0 };
    const out = new Output({ format: "table", isColored: false, isQuiet: true }, stream, stream);
    const journal = {
      results: () => [
        [creation("a"), "create"],
        [creation("b"), "conflict"],
      ],
      counts: () => ({ create: 1, conflict: 1 }),
    } as unknown as Journal;
    await printReport(out, journal, { listsWrites: true, isPlanShown, fields: {} });
    return lines.slice(0, -1);
  }

  it("aligns the keys", async () => {
    assert.deepEqual(await listedKeys(false), ["CREATE     a\n", "CONFLICT   b\n"]);
  });

  it("lists only the outcomes that differ from the plan if the question has shown it", async () => {
    assert.deepEqual(await listedKeys(true), ["CONFLICT   b\n"]);
  });
});
