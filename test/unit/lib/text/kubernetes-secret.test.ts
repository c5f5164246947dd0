import assert from "node:assert/strict";
import { stringify } from "yaml";
import { holdsSecret } from "../../../../src/lib/text/kubernetes-secret.ts";

const metadata = { name: "db", annotations: { note: "} {a: '\n---\n" }, finalizers: ["a"] };
const data = { password: "hunter" };

const formats: Record<string, (item: unknown) => string> = {
  JSON: (item) => JSON.stringify(item),
  "indented JSON": (item) => JSON.stringify(item, undefined, 2),
  YAML: (item) => stringify(item),
  "YAML with unindented lists": (item) => stringify(item, { indentSeq: false }),
  "YAML with CRLF": (item) => stringify(item, { indent: 4 }).replaceAll("\n", "\r\n"),
  "YAML with quotes": (item) => stringify(item, { defaultStringType: "QUOTE_SINGLE" }),
  "YAML in flow style": (item) => stringify(item, { collectionStyle: "flow" }),
  "several documents": (item) => `data: 1\n---\n${stringify(item)}--- # next\ndata: 2\n`,
  "JSON lines": (item) => `{"data":1}\n${JSON.stringify(item)}\n`,
};
const places: ((item: unknown) => unknown)[] = [
  (item) => item,
  (item) => [{ data: 1 }, item, { data: 2 }],
  (item) => ({ data: 1, spec: { items: [[item]], data: 2 } }),
  (item) => ({ data: { item } }),
];

describe("holdsSecret", () => {
  for (const [name, format] of Object.entries(formats)) {
    it(`finds a Secret with data at any depth of ${name}, also if that is quoted`, () => {
      for (const secret of [
        { kind: "Secret", metadata, data },
        { data, metadata, kind: "Secret" },
        { stringData: data, kind: "Secret" },
        { items: [{ metadata, data }], kind: "SecretList" },
      ])
        for (const place of places) {
          const text = format(place(secret));
          const quoted = Object.values(formats).map((outer) => outer({ manifest: text }));
          const folded = stringify({ text }, { defaultStringType: "QUOTE_DOUBLE", lineWidth: 30 });
          for (const value of [text, ...quoted, folded, `\x12A${text}\x1a`])
            assert.ok(holdsSecret(value), value);
        }
    });

    it(`ignores a reference to a Secret at any depth of ${name}`, () => {
      for (const other of [
        { kind: "Secret", name: "tls" },
        { group: "", name: "tls", kind: "Secret" },
        { kind: "SecretStore", data },
        { kind: "ExternalSecret", data },
      ])
        for (const place of places) {
          const text = format(place(other));
          for (const value of [text, JSON.stringify({ text })]) assert.ok(!holdsSecret(value), value);
        }
    });
  }

  it("finds a Secret in YAML that a person has written", () => {
    for (const value of [
      "\xef\xbb\xbfkind: Secret # the database\n\n# rotated\ndata:\n  a: b",
      "- kind: Secret\n# rotated\n{{- if .Values.a }}\n  data:\n    a: b",
      "items:\n  - kind: Secret\n{% if a %}\n    data:\n      a: b\n{% endif %}",
      "base: &base\n  data:\n    a: b\nitem:\n  <<: *base\n  kind: Secret",
      "kind:\n  Secret\ndata: {a: b}",
      "kind: !!str Secret\ndata : {a: b}",
      "# kind: Secret\n# data:\n#   a: b",
      "manifest: 'data: {a: b}\n\n  kind: Secret\n\n  '",
    ])
      assert.ok(holdsSecret(value), value);
  });

  it("accepts megabytes of repeated or nested text", () => {
    assert.ok(!holdsSecret(`${"kind: Secret\n".repeat(100_000)}---\ndata: 1`));
    assert.ok(holdsSecret(`${"[".repeat(500_000)}{"kind":"Secret","data":{}}${"]".repeat(500_000)}`));
  });
});
