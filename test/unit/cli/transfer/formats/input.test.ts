import assert from "node:assert/strict";
import { Readable } from "node:stream";
import type { Entry, EntrySink } from "../../../../../src/cli/transfer/formats/entry.ts";
import { readEntries } from "../../../../../src/cli/transfer/formats/index.ts";
import { replacingPrefix } from "../../../../../src/cli/transfer/formats/replace-prefix.ts";
import { toSourceToken } from "../../../../../src/cli/transfer/formats/source.ts";

async function read(text: string, prefixes?: { from: string; to: string }) {
  const entries: Entry[] = [];
  const sink: EntrySink = {
    prefix: Buffer.from(prefixes?.to ?? ""),
    isPartial: false,
    warnings: [],
    add: (entry) => void entries.push(entry),
  };
  const target = prefixes === undefined ? sink : replacingPrefix(Buffer.from(prefixes.from), sink);
  await readEntries(Readable.from([Buffer.from(text)]), undefined, target);
  const pairs = entries.map(({ key, value }) => `${key.toString("latin1")}=${value.toString("latin1")}`);
  return { entries, pairs, isPartial: sink.isPartial, warnings: sink.warnings };
}

/** As printed by etcdctl 3.7.4. */
const header =
  '"header":{"cluster_id":14841639068965178418,"member_id":10276657743932975437,"revision":4,"raft_term":2}';
const emptyKv = '{"key":"YS9l","create_revision":3,"mod_revision":3,"version":1}';
const leasedKv =
  '{"key":"YS9s","create_revision":4,"mod_revision":4,"version":1,"value":"dg==","lease":7587899844677401093}';
const etcdctl = `{${header},"kvs":[${emptyKv},${leasedKv}],"count":2}`;

const consul = (...records: object[]): string => `${JSON.stringify(records, undefined, "\t")}\n`;

const source = toSourceToken({ clusterId: 7n, revision: 9 }, { key: "old/a", modRevision: 5 });
const exportedRecord = { type: "put", key: "old/a", value: "1", modRevision: 5, lease: "0", source };

describe("The input of the CLI's import command", () => {
  for (const [tool, text] of [
    ["etcdctl", etcdctl],
    ["etcd's HTTP gateway", etcdctl.replace(/:(\d+)/g, ':"$1"')],
    ["etcdctl with sorted fields", `{"count":2,${header},"kvs":[${emptyKv},${leasedKv}]}`],
  ] as const) {
    it(`keeps the empty values, the revisions and every bit of the IDs in the JSON of ${tool}`, async () => {
      const { entries, pairs } = await read(text);
      assert.deepEqual(pairs, ["a/e=", "a/l=v"]);
      assert.deepEqual(
        entries.map((entry) => [entry.clusterId, entry.exportRevision, entry.modRevision, entry.lease]),
        [
          ["cdf818194e3a8c32", 4, 3, "0"],
          ["cdf818194e3a8c32", 4, 4, 7587899844677401093n.toString(16)],
        ],
      );
    });
  }

  it("is partial if etcdctl's limit left out keys, and empty if etcdctl found none", async () => {
    assert.equal((await read(`{${header},"kvs":[${leasedKv}],"more":true,"count":2}`)).isPartial, true);
    assert.deepEqual((await read(`{${header}}`)).pairs, []);
  });

  it("is passed on key by key, before the end of a JSON document has arrived", async () => {
    for (const [opening, element] of [
      [`{${header},"kvs":[`, leasedKv],
      ["[", '{"key":"a","flags":0,"value":""}'],
    ] as const) {
      let count = 0;
      async function* chunks(): AsyncGenerator<Buffer> {
        yield Buffer.from(opening + `${element},`.repeat(2_500));
        throw new Error(`read ${count}`);
      }
      const sink = { prefix: Buffer.alloc(0), isPartial: false, warnings: [], add: () => void count++ };
      await assert.rejects(readEntries(chunks(), undefined, sink), /read 2500/);
    }
  });

  it("may be Consul's export, with folders, null values, binary values and one namespace", async () => {
    const common = { flags: 0, namespace: "team" };
    const { pairs, warnings } = await read(
      consul(
        { key: "app/", ...common, value: "" },
        { key: "app/host", ...common, value: "ZGIx" },
        { key: "app/null", ...common, value: null },
        { key: "app/raw", ...common, value: "/wA=" },
      ),
    );
    assert.deepEqual([pairs, warnings], [["app/=", "app/host=db1", "app/null=", "app/raw=\xff\0"], []]);
    assert.deepEqual((await read("[]\n")).pairs, []);
  });

  it("causes one warning if Consul's keys have flags", async () => {
    const { warnings } = await read(consul(...["a", "b"].map((key) => ({ key, flags: 42, value: "" }))));
    assert.deepEqual(warnings, ['Consul\'s flags are not imported. The first key with flags is "a".']);
  });

  it("may have records that jq has spread over several lines", async () => {
    const text = [{ ...exportedRecord, more: true }, exportedRecord].map((each) =>
      JSON.stringify(each, undefined, 2),
    );
    const { entries, isPartial } = await read(text.join("\n"));
    assert.deepEqual([entries.map((entry) => entry.modRevision), isPartial], [[5, 5], false]);
    await assert.rejects(read(text.join("\n").slice(0, -1)), /line 16: invalid JSON/);
  });

  it("may have a key that looks like base64 if its record has a type", async () => {
    assert.deepEqual((await read('{"type":"put","key":"YXBwL3g=","value":""}')).pairs, ["YXBwL3g=="]);
  });

  const one = { key: "a", flags: 0, value: "" };
  const rejected: readonly (readonly [what: string, input: string, report: RegExp])[] = [
    ["one of Consul's records", JSON.stringify(one), /"flags".* whole output of consul kv export/],
    ["one of etcdctl's records", leasedKv, /"create_revision".* whole output of etcdctl/],
    ["only etcdctl's keys and values", '{"key":"YXBwL3g=","value":"dg=="}', /looks like base64.*keyB64/],
    ["etcdctl's records without the header", `{"kvs":[${leasedKv}]}`, /"create_revision"/],
    ["the output of etcdctl get --keys-only", `{${header},"kvs":[${emptyKv}],"count":1}`, /--keys-only/],
    ["the output of etcdctl del", `{${header},"deleted":1}`, /unexpected field "deleted"/],
    ["an ID with an exponent", etcdctl.replace("7587899844677401093", "7.5e18"), /"lease" is not a decimal/],
    ["an unknown field in etcdctl's JSON", etcdctl.replace("version", "valueB64"), /field "valueB64"/],
    ["a mapping on one line", '{"key":"a","value":"b","time":"c"}', /"time".*--format json/],
    [
      "a mapping with only known names",
      '{"key":"a","value":"b","version":"1.2"}',
      /"version".*--format json/,
    ],
    ["an array without Consul's flags", consul({ key: "a", value: "ZGIx" }), /line 2: .*"flags".*jq -c/],
    ["the response of Consul's HTTP API", consul({ Key: "a", Flags: 0, Value: "" }), /jq 'map\(\{key: .Key/],
    ["a record of Consul without a value", consul({ key: "a", flags: 0 }), /"value" is not valid base64/],
    ["an unknown field in Consul's export", consul({ ...one, session: "s" }), /field "session"/],
    ["two of Consul's namespaces", consul(one, { ...one, namespace: "b" }), /line 7: .*namespaces/],
    ["a truncated export of Consul", consul(one, one).slice(0, -3), /ends before/],
    ["text after Consul's export", `${consul(one)}[]`, /line 8: unexpected text/],
  ];
  for (const [what, input, report] of rejected) {
    it(`is rejected if it has ${what}`, () =>
      assert.rejects(read(input), (error: Error & { hint: string }) => {
        assert.match(`${error.message} ${error.hint}`, report);
        return true;
      }));
  }

  describe("with --replace-prefix", () => {
    const text = JSON.stringify({ ...exportedRecord, more: true });

    it("gets new keys without the exported revisions, and stays partial", async () => {
      const { entries, pairs, isPartial } = await read(text, { from: "old/", to: "a=b/" });
      const [{ clusterId, exportRevision, modRevision }] = entries as [Entry];
      assert.deepEqual([pairs, isPartial], [["a=b/a=1"], true]);
      assert.deepEqual([clusterId, exportRevision, modRevision], [undefined, undefined, undefined]);
    });

    it("keeps the exported revisions if the prefix stays the same", async () => {
      assert.equal((await read(text, { from: "old/", to: "old/" })).entries[0]?.modRevision, 5);
    });

    it("can gain or lose a prefix", async () => {
      assert.deepEqual((await read(text, { from: "", to: "/" })).pairs, ["/old/a=1"]);
      assert.deepEqual((await read(text, { from: "old/", to: "" })).pairs, ["a=1"]);
    });

    it("is rejected if a key does not have the old prefix", () =>
      assert.rejects(read(text, { from: "other/", to: "new/" }), /line 1: key "old\/a" .* --replace-prefix/));
  });
});
