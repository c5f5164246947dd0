import assert from "node:assert/strict";
import { Output } from "../../../../src/cli/framework/output/output.ts";
import { printReport, questionFor } from "../../../../src/cli/plans/report.ts";
import type { Journal } from "../../../../src/plan/journal.ts";
import type { Step } from "../../../../src/plan/plan.ts";

const creation = (key: string, after = "k8s\0") =>
  ({ action: "create", key, modRevision: 0, before: undefined, after }) as Step;
const custom = (kind: string, name: string, spec = {}) =>
  JSON.stringify({ apiVersion: "example.com/v1", kind, metadata: { name, uid: "1" }, spec });

describe("questionFor", () => {
  it("shows the diff of an object that is a conflict", async () => {
    const [before, after] = [custom("Widget", "a", { size: 2 }), custom("Widget", "a", { size: 1 })];
    const conflict = {
      ...creation("/registry/example.com/widgets/shop/a", after),
      action: "conflict",
      before,
    };
    const { details } = await questionFor([conflict as Step]);
    assert.match(details!.join("\n"), /keeps a later change.*- +size: 2\n.*\+ +size: 1/s);
  });

  it("names the keys without any part of a value if only keys are wanted", async () => {
    const values = { before: '{"password":"hidden-1"}', after: '{"password":"hidden-2"}' };
    const objects = {
      before: custom("Widget", "a", { p: "hidden-1" }),
      after: custom("Widget", "a", { p: "hidden-2" }),
    };
    const steps = [
      creation("created", "hidden"),
      { key: "deleted", action: "delete", before: "hidden" },
      { key: "changed", action: "overwrite", ...values },
      { key: "merged", action: "overwrite", ...values, remark: "merged with the changes by bob" },
      { key: "hotfix", action: "conflict", ...values, laterAuthors: ["bob"] },
      { key: "/registry/example.com/widgets/shop/a", action: "overwrite", ...objects },
      { key: "/registry/example.com/widgets/shop/b", action: "conflict", ...objects },
    ] as Step[];
    const text = (await questionFor(steps, "", { isKeysOnly: true })).details!.join("\n");
    assert.doesNotMatch(text, /hidden|password/);
    for (const line of [
      "create     created",
      "delete     deleted",
      "overwrite  changed",
      "overwrite  merged",
    ])
      assert.ok(text.split("\n").includes(line), text);
    assert.match(text, /hotfix: keeps a later change by bob/);
  });

  it("names every object of Kubernetes, however many precede it", async () => {
    const { action, details } = await questionFor([
      ...Array.from({ length: 300 }, (_, index) => creation(`/registry/configmaps/shop/item-${index}`)),
      creation("/registry/configmaps/other/kube-root-ca.crt"),
      creation("/registry/secrets/shop/password", "k8s:enc:aescbc:v1:"),
      creation("/registry/services/specs/shop/web"),
      creation("/registry/example.com/widgets/shop/blue", custom("Widget", "blue")),
      creation("/registry/example.com/regions/north", custom("Region", "north")),
      creation("/registry/namespaces/shop"),
    ]);
    assert.equal(action, "create 306 keys");
    assert.deepEqual(details, [
      "create     ConfigMap other/kube-root-ca.crt",
      ...Array.from({ length: 300 }, (_, index) => `create     ConfigMap shop/item-${index}`).sort(),
      "create     Namespace shop",
      "create     Region north",
      "create     Secret shop/password",
      "create     Service shop/web",
      "create     Widget shop/blue",
    ]);
  });

  it("counts the derived objects, unless the plan writes no other", async () => {
    const metadata = { uid: "2", ownerReferences: [{ kind: "Deployment", uid: "1" }] };
    const value = JSON.stringify({ apiVersion: "apps/v1", kind: "ReplicaSet", metadata });
    const derived = ["a", "b"].map((name) => creation(`/registry/replicasets/shop/${name}`, value));
    assert.deepEqual((await questionFor([...derived, creation("/registry/deployments/shop/web")])).details, [
      "create     Deployment shop/web",
      "create     2 objects that Kubernetes maintains",
    ]);
    assert.deepEqual((await questionFor(derived)).details, [
      "create     ReplicaSet shop/a",
      "create     ReplicaSet shop/b",
    ]);
  });

  it("counts the kept objects that Kubernetes has created again", async () => {
    const step = {
      ...creation("/registry/serviceaccounts/shop/default"),
      action: "kept",
      remark: "why",
    } as Step;
    assert.deepEqual((await questionFor([step])).details, ["kept       1 object that Kubernetes maintains"]);
  });

  it("names every kept object, and gives their common reason once", async () => {
    const names = [..."abcdefghij"];
    const kept = names.map(
      (name) =>
        ({
          ...creation(`/registry/secrets/shop/${name}`),
          action: "kept",
          remark: "why",
          isLoss: true,
        }) as Step,
    );
    assert.deepEqual((await questionFor(kept)).details, [
      ...names.map((name) => `kept       Secret shop/${name}`),
      "             each of these 10: why",
    ]);
  });

  const edit = (name: string, spec: object) =>
    ({
      ...creation(`/registry/example.com/widgets/shop/${name}`, custom("Widget", name, spec)),
      action: "overwrite",
      before: custom("Widget", name, { size: 0 }),
    }) as Step;

  it("shows the diff of each object that is overwritten", async () => {
    const { details, isWhole } = await questionFor([edit("a", { size: 1 }), edit("b", { size: 2 })]);
    assert.deepEqual(
      details?.filter((line) => !line.startsWith("   ")),
      [
        "overwrite  Widget shop/a",
        "  -  size: 0",
        "  +  size: 1",
        "overwrite  Widget shop/b",
        "  -  size: 0",
        "  +  size: 2",
      ],
    );
    assert.equal(isWhole, true);
  });

  it("does not claim to be whole if it shortens or leaves out a diff", async () => {
    const many = [..."abcdefghi"].map((name) => edit(name, { size: 1 }));
    for (const steps of [
      many,
      [edit("a", { sizes: Array(100).fill(1) })],
      [edit("a", { size: "x".repeat(999) })],
    ])
      assert.equal((await questionFor(steps)).isWhole, false);
  });

  it("shows the key and the value if another application uses /registry/", async () => {
    const { details } = await questionFor([creation("/registry/web/eu/host-1", "10.0.0.1")]);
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
    assert.equal((await listedKeys(false)).join(""), "CREATE     a\nCONFLICT   b\n");
  });

  it("lists only the outcomes that differ from the plan if the question has shown it", async () => {
    assert.deepEqual(await listedKeys(true), ["CONFLICT   b\n"]);
  });
});
