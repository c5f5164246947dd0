import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import * as fc from "fast-check";
import { objectNameOf, viewObject } from "../../../src/kubernetes/index.ts";
import { type Decoder, loadDecoder } from "../../../src/kubernetes/object.ts";
import { type ByteString, fromUtf8 } from "../../../src/lib/bytes.ts";
import { type State, textAt } from "../../../src/undo/change-sets/cascades/object-state.ts";
import { storedCbor } from "../../support/kubernetes-cbor.ts";
import { stored, storedData } from "../../support/kubernetes-protobuf.ts";

/** Reads one Deployment of Kubernetes 1.34, as etcd had it or as kubectl printed it. */
const fixture = (extension: string) =>
  readFileSync(new URL(`../../support/fixtures/kubernetes/deployment.${extension}`, import.meta.url), "utf8");
const deployment = atob(fixture("base64"));
const widget = { apiVersion: "example.com/v1", kind: "Widget", metadata: { name: "blue", uid: "1" } };

describe("The decoder of Kubernetes' objects", function () {
  this.timeout(120_000);
  let decoder: Decoder;
  before(async () => {
    decoder = await loadDecoder();
  });
  const decode = (value: string) => decoder.decode(value as ByteString);
  function objectOf(value: string) {
    const result = decode(value);
    assert.ok(result.kind === "object", JSON.stringify(result));
    return result.object;
  }

  it("returns what kubectl has printed for a real Deployment", () => {
    const expected = JSON.parse(fixture("json"));
    delete expected.metadata.resourceVersion;
    assert.deepEqual(objectOf(deployment), expected);
  });

  it("keeps a zero that was set, a negative number and microseconds", () => {
    assert.deepEqual(objectOf(stored("apps/v1", "Deployment", { 1: {}, 2: { 1: 0, 5: 0 } })).spec, {
      replicas: 0,
    });
    assert.equal(objectOf(stored("scheduling.k8s.io/v1", "PriorityClass", { 1: {}, 2: -10 })).value, -10);
    assert.deepEqual(
      objectOf(stored("coordination.k8s.io/v1", "Lease", { 1: {}, 2: { 4: { 1: 60, 2: 7000 } } })).spec,
      {
        renewTime: "1970-01-01T00:01:00.000007Z",
      },
    );
  });

  it("keeps entries that are empty, not ASCII, or named __proto__", () => {
    const data = { empty: "", city: "Zürich", ["__proto__"]: "x" };
    assert.deepEqual(objectOf(storedData("ConfigMap", data)).data, data);
  });

  it("reads a custom resource whose first field is not apiVersion", () => {
    const object = { address: "Zürich", ...widget };
    assert.deepEqual(objectOf(fromUtf8(JSON.stringify(object))), object);
  });

  it("reads CBOR with strings of both types, bytes in base64, and large numbers", () => {
    const spec = { ["__proto__"]: "Zürich", list: [null, true, -1.5, 2n ** 60n], bytes: "abc", text: "xyz" };
    const value = storedCbor({ ...widget, spec })
      .replace("Cabc", "\xd6Cabc")
      .replace("Cxyz", "cxyz");
    const expected = { ...spec, list: [null, true, -1.5, 2 ** 60], bytes: btoa("abc") };
    assert.deepEqual(objectOf(value), { ...widget, spec: expected });
  });

  it("reports CBOR that is truncated or exceeds a limit as damaged", () => {
    const withSpec = (spec: string) => storedCbor({ ...widget, spec: "?" }).replace("A?", spec);
    for (const [value, reason] of [
      [storedCbor(widget).slice(0, -1), "its CBOR is invalid"],
      [withSpec(`${"\x81".repeat(200)}\0`), "it is nested more than 128 levels deep"],
      [withSpec(`${"\x81".repeat(100_000)}\0`), "its CBOR is invalid"],
      [withSpec(`\x9f${"\xa0".repeat(300_000)}\xff`), "it has more than 100000 fields"],
    ])
      assert.deepEqual(decode(value), { kind: "damaged", reason });
  });

  it("reads the metadata of an unknown kind", () => {
    const route = stored("route.openshift.io/v1", "Route", { 1: { 1: "web" }, 2: "spec" });
    assert.deepEqual(objectOf(route).metadata, { name: "web" });
  });

  it("names the provider and the key of an encrypted value", () => {
    assert.deepEqual(decode("k8s:enc:kms:v2:vault:\n\x02\xff:\x12\x05kek-1"), {
      kind: "encrypted",
      provider: "kms:v2",
      keyName: "vault:kek-1",
    });
  });

  it("reports truncated and endlessly nested values as damaged", () => {
    const start = JSON.stringify(widget).slice(0, -1);
    const nested = `${start},"spec":${"[".repeat(100_000)}${"]".repeat(100_000)}}`;
    for (const value of [deployment.slice(0, 500), "k8s\0", "k8s:enc:aes", start, nested])
      assert.equal(decode(value).kind, "damaged");
  });

  it("stops decoding a value with far more fields than any object has", () => {
    const json = JSON.stringify({ ...widget, spec: Array(200_000).fill({}) });
    for (const value of [deployment + "\x2a\0".repeat(200_000), json])
      assert.deepEqual(decode(value), { kind: "damaged", reason: "it has more than 100000 fields" });
    assert.equal(decode(deployment).kind, "object");
  });

  it("applies the limits to JSON before parsing it, and not to the text in its strings", () => {
    const unclosed = `${JSON.stringify(widget).slice(0, -1)},"spec":${"[".repeat(200)}`;
    assert.deepEqual(decode(unclosed), { kind: "damaged", reason: "it is nested more than 128 levels deep" });
    const spec = ["\\", `"${"[{,".repeat(100_000)}`];
    assert.equal(decode(JSON.stringify({ ...widget, spec })).kind, "object");
  });

  it("passes no field of the wrong type to a rule", () => {
    const odd = { toString: 1 };
    for (const metadata of [
      { annotations: "text" },
      { labels: { status: odd } },
      { ownerReferences: [{ name: odd }] },
      { ownerReferences: [{ apiVersion: "v1", kind: "Pod", name: "web" }] },
    ])
      assert.equal(decode(JSON.stringify({ ...widget, metadata })).kind, "foreign");
    const state = decode(JSON.stringify({ ...widget, spec: { ttl: odd } })) as unknown as State;
    assert.equal(textAt(state, "spec.ttl"), "");
  });

  it("reports other programs' values as foreign", () => {
    for (const value of ["", "k8s-node-1", "{", '{"kind":"cat"}', "\xff\0"])
      assert.equal(decode(value).kind, "foreign");
  });

  it("decodes, names and displays fuzzed values without throwing", async () => {
    const key = "/registry/example.com/widgets/shop/blue";
    const seeds = [
      deployment,
      storedData("Secret", { a: "b" }, { c: "d" }),
      JSON.stringify(widget),
      storedCbor(widget),
      "k8s:enc:aescbc:v1:k:x",
      "k8s:enc:kms:v2:vault:\n\x01x\x12\x01k",
    ];
    // Most edits keep the length, because the decoder would otherwise stop at the envelope.
    const edit = fc.tuple(fc.noBias(fc.nat()), fc.nat(255), fc.constantFrom(1, 1, 1, 1, 1, 1, 0, 12));
    const mutated = fc
      .tuple(fc.constantFrom(...seeds), fc.array(edit, { minLength: 1, maxLength: 3 }))
      .map(([seed, edits]) =>
        edits.reduce((value, [position, byte, count]) => {
          const at = position % value.length;
          return value.slice(0, at) + String.fromCharCode(byte).repeat(count) + value.slice(at + 1);
        }, seed),
      );
    const json = fc.jsonValue({ maxDepth: 2 });
    const metadata = fc.record({ annotations: json, ownerReferences: json }, { requiredKeys: [] });
    const misshapen = fc
      .record({ kind: fc.constantFrom("Secret", "Widget"), metadata, data: json, "unknown field 1": json })
      .map((fields) => fromUtf8(JSON.stringify({ ...widget, ...fields })));
    const seen = new Set<string>();
    await fc.assert(
      fc.property(fc.oneof(mutated, mutated, misshapen), async (value) => {
        seen.add(decode(value).kind);
        objectNameOf(key, value);
        assert.ok((await viewObject(key, seeds[1], value))?.after);
      }),
      { seed: 1, numRuns: 2_000 },
    );
    assert.deepEqual([...seen].sort(), ["damaged", "encrypted", "foreign", "object"]);
  });
});
