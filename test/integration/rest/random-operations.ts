/** Random operations that each run on both stores of a `StorePair` and compare the two results. */

import assert from "node:assert/strict";
import type { Prng } from "../../../src/lib/prng.ts";
import { base64, type Json } from "../../unit/server/api/api-clients.ts";
import {
  field,
  fromBase64,
  percentEncode,
  prefixRange,
  type RestResponse,
  restKeyValue,
  revisionOf,
  type StorePair,
  toDecimal,
  toHex,
} from "./store-pair.ts";

export const keys = [
  "a",
  "a/",
  "a//b",
  "a/b",
  "a/b/c",
  "a/c",
  "a0",
  "/",
  "/a",
  "//",
  ".",
  "..",
  "a/../b",
  "a/\0",
  "\0",
  "a b+c",
  "a?prefix&b=#",
  "%2F",
  "a/\r\n",
  '"\\',
  "__proto__",
  "\xc3\xa9/\xc3\xa9",
  "\xef\xbb\xbfa",
  "a/\xff",
  "a\xff\xff",
  "\xed\xa0\x80",
  "\xff",
  "\xff\xff/a",
];
const prefixes = ["", "a", "a/", "a/b", "/", ".", "\0", "\xc3", "a\xff", "\xff"];
const delimiters = ["", "/", "/", "//", "b", "\xff", "\xa9"];
const values = ["", "1", '{"a": 1}', "\xef\xbb\xbf\xc3\xa9\n", "\0\xff", "x".repeat(40_000)];

/** One part of a transaction in both notations. `result` converts its gRPC response to the REST form. */
interface Part {
  readonly rest: Json;
  readonly grpc: Json;
  readonly result: (response: Json) => Json;
}

export class RandomOperations {
  /** The kinds of operation and their REST outcomes so far, such as "put 204". */
  readonly seen = new Set<string>();
  readonly #pair: StorePair;
  readonly #prng: Prng;
  /** The ids of recent leases, some of which have been revoked. */
  readonly #leases = ["dead"];
  #revision = 1;

  constructor(pair: StorePair, prng: Prng) {
    this.#pair = pair;
    this.#prng = prng;
  }

  async runOne(): Promise<void> {
    const name = this.#pick([
      ...([
        "put",
        "put",
        "put",
        "put",
        "put",
        "delete",
        "delete",
        "deletePrefix",
        "txn",
        "txn",
        "txn",
      ] as const),
      ...(["get", "get", "list", "list", "grant", "revoke", "renew", "getLease", "listLeases"] as const),
    ]);
    this.seen.add(`${name} ${(await this[name]()).outcome}`);
  }

  /** Compacts both stores over gRPC, because the REST API cannot compact. */
  async compact(): Promise<void> {
    const { grpc, restStore } = this.#pair;
    for (const client of [grpc, restStore])
      await client.invoke("KV/Compact", { revision: this.#revision - 8 });
  }

  async put(): Promise<RestResponse> {
    const [key, value] = [this.#pick(keys), this.#pick(values)];
    const { headers, compare } = await this.#precondition(key);
    const option = this.#pick(["", "", "", "ttl=1h", "keepLease", `lease=${this.#pick(this.#leases)}`]);
    const rest = await this.#pair.rest("PUT", this.#target("keys", key, option), value, headers);
    const lease = option.startsWith("lease") ? option.slice(6) : rest.headers["x-metastore-lease"];
    if (option === "ttl=1h" && lease !== undefined) await this.#copyLease(String(lease));
    const ignore_lease = option === "keepLease";
    const put = {
      key: base64(key),
      value: base64(value),
      lease: toDecimal(String(lease ?? 0)),
      ignore_lease,
    };
    // A missing key is an invalid argument over gRPC, but a missing resource in a URL.
    const comparable = { ...rest, outcome: rest.outcome.replace("404 key-not-found", "400 key-not-found") };
    const response = await this.#pair.expect(comparable, "KV/Txn", {
      compare,
      success: [{ request_put: put }],
    });
    if (response?.["succeeded"]) this.#assertWritten(rest, "204", response);
    else if (response) assert.equal(rest.outcome, "412 precondition-failed");
    return rest;
  }

  async delete(): Promise<RestResponse> {
    const key = this.#pick(keys);
    const { headers, compare } = await this.#precondition(key, ["", "", "current", "stale"]);
    const rest = await this.#pair.rest("DELETE", this.#target("keys", key), undefined, headers);
    const success = [{ request_delete_range: { key: base64(key) } }];
    const response = await this.#pair.grpc.invoke("KV/Txn", { compare, success });
    if (response["responses"]?.[0].response_delete_range.deleted) this.#assertWritten(rest, "204", response);
    else assert.equal(rest.outcome, compare.length > 0 ? "412 precondition-failed" : "404 key-not-found");
    return rest;
  }

  async deletePrefix(): Promise<RestResponse> {
    const prefix = this.#pick(prefixes);
    const rest = await this.#pair.rest(
      "DELETE",
      this.#target("keys", prefix, prefix ? "prefix" : "prefix&all"),
    );
    const response = await this.#pair.grpc.invoke("KV/DeleteRange", prefixRange(prefix));
    this.#assertWritten(rest, "200", response);
    assert.deepEqual(rest.json, { revision: this.#revision, deleted: Number(response["deleted"] ?? 0) });
    return rest;
  }

  async txn(): Promise<RestResponse> {
    const txn = this.#transaction(2);
    const rest = await this.#pair.rest("POST", "txn", txn.rest);
    const response = await this.#pair.expect(rest, "KV/Txn", txn.grpc);
    if (response === undefined) return rest;
    this.#revision = revisionOf(response);
    if (!response["succeeded"] && txn.rest["else"].length === 0)
      assert.equal(rest.outcome, "412 precondition-failed");
    else assert.deepEqual(rest.json, { revision: this.#revision, ...txn.result(response) });
    return rest;
  }

  async get(): Promise<RestResponse> {
    const [key, revision] = [this.#pick(keys), this.#someRevision()];
    const rest = await this.#pair.rest(
      "GET",
      this.#target("keys", key, revision ? `revision=${revision}` : ""),
    );
    const response = await this.#pair.expect(rest, "KV/Range", { key: base64(key), revision });
    if (response === undefined) return rest;
    const kv = response["kvs"]?.[0];
    assert.equal(rest.outcome, kv ? "200" : "404 key-not-found");
    if (kv === undefined) return rest;
    const metadata = ["create-revision", "version", "lease"].map(
      (name) => rest.headers[`x-metastore-${name}`],
    );
    assert.deepEqual(
      [rest.bytes, rest.headers.etag, ...metadata],
      [
        fromBase64(kv.value),
        `"${kv.mod_revision}"`,
        kv.create_revision,
        kv.version,
        kv.lease && toHex(kv.lease),
      ],
    );
    return rest;
  }

  async list(): Promise<RestResponse> {
    const [prefix, delimiter, revision] = [
      this.#pick(prefixes),
      this.#pick(delimiters),
      this.#someRevision(),
    ];
    const [limit, keysOnly] = [this.#pick([1, 2, 5, 1_000]), this.#flip()];
    const options = `prefix&limit=${limit}&keysOnly=${keysOnly}&delimiter=${percentEncode(delimiter)}`;
    const page = (more: string) => this.#pair.rest("GET", this.#target("keys", prefix, options + more));
    let rest = await page(revision ? `&revision=${revision}` : "");
    const response = await this.#pair.expect(rest, "KV/Range", { ...prefixRange(prefix), revision });
    if (response === undefined) return rest;
    const entries = [...groupByDelimiter(response["kvs"] ?? [], prefix, delimiter)];
    for (;;) {
      const count = entries.flatMap(([, { kvs }]) => kvs).length;
      const expected: Json = {
        revision: revision || revisionOf(response),
        kvs: [] as Json[],
        prefixes: [] as Json[],
      };
      for (const [name, { isGroup, kvs }] of entries.splice(0, limit)) {
        if (isGroup) expected["prefixes"].push({ ...field("key", name), count: kvs.length });
        else expected["kvs"].push(restKeyValue(kvs[0]!, keysOnly));
      }
      const { next, ...actual } = rest.json;
      assert.deepEqual(actual, { ...expected, count, more: entries.length > 0 });
      if (entries.length === 0) return rest;
      rest = await page(`&cursor=${next}`);
    }
  }

  async grant(): Promise<RestResponse> {
    const rest = await this.#pair.rest("POST", "leases", { ttlSeconds: 3_600 });
    const { id } = rest.json;
    assert.deepEqual(rest.json, { id, ttlSeconds: await this.#copyLease(id), remainingSeconds: 3_600 });
    return rest;
  }

  async revoke(): Promise<RestResponse> {
    const id = this.#pick(this.#leases);
    const rest = await this.#pair.rest("DELETE", `leases/${id}`);
    const response = await this.#pair.expect(rest, "Lease/LeaseRevoke", { ID: toDecimal(id) });
    if (response) this.#assertWritten(rest, "204", response);
    return rest;
  }

  async renew(): Promise<RestResponse> {
    const id = this.#pick(this.#leases);
    const rest = await this.#pair.rest("POST", `leases/${id}/keepalive`);
    const { TTL } = await this.#pair.grpc.invoke("Lease/LeaseKeepAlive", { ID: toDecimal(id) });
    if (TTL) assert.deepEqual(rest.json, { id, ttlSeconds: Number(TTL), remainingSeconds: Number(TTL) });
    else assert.equal(rest.outcome, "404 lease-not-found");
    return rest;
  }

  async getLease(): Promise<RestResponse> {
    const id = this.#pick(this.#leases);
    const rest = await this.#pair.rest("GET", `leases/${id}`);
    const lease = await this.#pair.grpc.invoke("Lease/LeaseTimeToLive", { ID: toDecimal(id), keys: true });
    assert.equal(rest.outcome, lease["TTL"] === "-1" ? "404 lease-not-found" : "200");
    if (rest.outcome !== "200") return rest;
    const attached = ((lease["keys"] ?? []) as string[]).map((key) => fromBase64(key)).toSorted();
    const { remainingSeconds, ...actual } = rest.json;
    assert.ok(remainingSeconds > 0 && remainingSeconds <= 3_600);
    assert.deepEqual(actual, {
      id,
      ttlSeconds: Number(lease["grantedTTL"]),
      keyCount: attached.length,
      more: false,
      keys: attached.map((key) => field("key", key)),
    });
    return rest;
  }

  async listLeases(): Promise<RestResponse> {
    const { leases = [] } = await this.#pair.grpc.invoke("Lease/LeaseLeases", {});
    const expected = (leases as Json[]).map(({ ID }) => toHex(ID).padStart(16, "0")).toSorted();
    const listed: string[] = [];
    for (let after = ""; ;) {
      const rest = await this.#pair.rest("GET", `leases?limit=7${after}`);
      listed.push(...rest.json["leases"].map(({ id }: Json) => id.padStart(16, "0")));
      assert.equal(rest.json["count"], expected.length);
      after = `&after=${rest.json["next"]}`;
      if (rest.json["next"] !== undefined) continue;
      assert.deepEqual(listed, expected);
      return rest;
    }
  }

  #transaction(depth: number): Part {
    const some = <T>(create: () => T): T[] => Array.from({ length: this.#prng.below(3) }, create);
    const conditions = some(() => this.#condition());
    const [success, failure] = [some(() => this.#operation(depth)), some(() => this.#operation(depth))];
    const notation = (name: "rest" | "grpc", fields: readonly string[]): Json =>
      Object.fromEntries(
        [conditions, success, failure].map((parts, i) => [fields[i], parts.map((it) => it[name])]),
      );
    return {
      rest: notation("rest", ["if", "then", "else"]),
      grpc: notation("grpc", ["compare", "success", "failure"]),
      result: ({ succeeded = false, responses }) => ({
        succeeded,
        results: (succeeded ? success : failure).map(({ result }, i) =>
          result(Object.values<Json>(responses[i])[0]!),
        ),
      }),
    };
  }

  #condition(): Pick<Part, "rest" | "grpc"> {
    const [key, value, lease] = [this.#pick(keys), this.#pick(values), this.#pick(["0", ...this.#leases])];
    const [op, result] = this.#pick(
      Object.entries({ "=": "EQUAL", "!=": "NOT_EQUAL", "<": "LESS", ">": "GREATER" }),
    );
    const [revision, version] = [this.#someRevision(), this.#prng.below(3)];
    const [rest, grpc] = this.#pick<[Json, Json]>([
      [{ version }, { target: "VERSION", version }],
      [{ create: revision }, { target: "CREATE", create_revision: revision }],
      [{ mod: revision }, { target: "MOD", mod_revision: revision }],
      [field("value", value), { target: "VALUE", value: base64(value) }],
      [{ lease }, { target: "LEASE", lease: toDecimal(lease) }],
    ]);
    return { rest: { ...field("key", key), op, ...rest }, grpc: { key: base64(key), result, ...grpc } };
  }

  #operation(depth: number): Part {
    const kind = this.#pick(["put", "put", "get", "get", "delete", ...(depth > 0 ? ["txn"] : [])]);
    const previous = this.#flip();
    if (kind === "txn") {
      const { rest, grpc, result } = this.#transaction(depth - 1);
      return {
        rest: { txn: rest },
        grpc: { request_txn: grpc },
        result: (response) => ({ txn: result(response) }),
      };
    }
    if (kind === "put") {
      const [key, value, lease] = [this.#pick(keys), this.#pick(values), this.#leases.at(-1)!];
      const [rest, grpc] = this.#pick<[Json, Json]>([
        [field("value", value), { value: base64(value) }],
        [
          { valueB64: base64(value), lease },
          { value: base64(value), lease: toDecimal(lease) },
        ],
        [
          { ignoreValue: true, ignoreLease: true },
          { ignore_value: true, ignore_lease: true },
        ],
      ]);
      return {
        rest: { put: { ...field("key", key), previous, ...rest } },
        grpc: { request_put: { key: base64(key), prev_kv: previous, ...grpc } },
        result: ({ prev_kv }) => ({ put: prev_kv ? { previous: restKeyValue(prev_kv) } : {} }),
      };
    }
    const [rest, grpc] = this.#range();
    if (kind === "delete") {
      return {
        rest: { delete: { ...rest, previous, all: true } },
        grpc: { request_delete_range: { ...grpc, prev_kv: previous } },
        result: ({ deleted = 0, prev_kvs = [] }) => ({
          delete: {
            deleted: Number(deleted),
            ...(previous && { previous: prev_kvs.map((kv: Json) => restKeyValue(kv)) }),
          },
        }),
      };
    }
    const [keysOnly, countOnly] = [this.#flip(), this.#prng.below(5) === 0];
    const shared = { limit: this.#pick([0, 0, 2]), revision: this.#someRevision() };
    return {
      rest: { get: { ...rest, ...shared, keysOnly, countOnly } },
      grpc: { request_range: { ...grpc, ...shared, keys_only: keysOnly, count_only: countOnly } },
      result: ({ kvs = [], count = 0, more = false }) => ({
        get: { kvs: kvs.map((kv: Json) => restKeyValue(kv, keysOnly)), count: Number(count), more },
      }),
    };
  }

  #range(): [rest: Json, grpc: Json] {
    const [key, end, prefix] = [this.#pick(keys), this.#pick(keys), this.#pick(prefixes)];
    return this.#pick<[Json, Json]>([
      [field("key", key), { key: base64(key) }],
      [{ ...field("key", prefix), prefix: true }, prefixRange(prefix)],
      [
        { keyB64: base64(key), fromKey: true },
        { key: base64(key), range_end: base64("\0") },
      ],
      [
        { ...field("key", key), ...field("rangeEnd", end) },
        { key: base64(key), range_end: base64(end) },
      ],
    ]);
  }

  /** Returns a random precondition on a key, as HTTP headers and as the conditions of a transaction. */
  async #precondition(name: string, kinds = ["", "", "", "", "current", "stale", "exists", "absent"]) {
    const [key, kind] = [base64(name), this.#pick(kinds)];
    if (kind === "") return { headers: {}, compare: [] };
    if (kind === "exists" || kind === "absent") {
      const [header, result] = kind === "exists" ? ["If-Match", "GREATER"] : ["If-None-Match", "EQUAL"];
      return { headers: { [header]: "*" }, compare: [{ key, target: "VERSION", result, version: 0 }] };
    }
    const { kvs } = await this.#pair.grpc.invoke("KV/Range", { key });
    const revision = Number(kvs?.[0].mod_revision ?? 2) - (kind === "stale" ? 1 : 0);
    const compare = [{ key, target: "MOD", result: "EQUAL", mod_revision: revision }];
    return { headers: { "If-Match": `"${revision}"` }, compare };
  }

  /** Grants a lease over gRPC with the id of one that was granted over REST, and returns its TTL. */
  async #copyLease(id: string): Promise<number> {
    if (this.#leases.push(id) > 3) this.#leases.shift();
    return Number(
      (await this.#pair.grpc.invoke("Lease/LeaseGrant", { ID: toDecimal(id), TTL: 3_600 }))["TTL"],
    );
  }

  #assertWritten(rest: RestResponse, outcome: string, response: Json): void {
    this.#revision = revisionOf(response);
    assert.deepEqual([rest.outcome, rest.headers["x-metastore-revision"]], [outcome, String(this.#revision)]);
  }

  /** Returns a request target with the key either in the path or in the query. */
  #target(route: string, key: string, options = ""): string {
    const encoded = this.#flip() ? percentEncode(key) : percentEncode(key).replaceAll("/", "%2F");
    const [path, query] = this.#flip() ? [encoded, options] : ["", `key=${encoded}&${options}`];
    return `${route}/${path}?${query}`.replace(/[?&]$/, "");
  }

  /** Returns 0 for the current revision, or a recent one that may be compacted or in the future. */
  #someRevision(): number {
    return this.#flip() ? 0 : Math.max(1, this.#revision + 1 - this.#prng.below(20));
  }

  #flip(): boolean {
    return this.#prng.below(2) === 0;
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#prng.below(items.length)]!;
  }
}

/** Returns the entries of a listing by name. An entry is a single key, or all keys up to the same delimiter. */
function groupByDelimiter(kvs: readonly Json[], prefix: string, delimiter: string) {
  const entries = new Map<string, { readonly isGroup: boolean; readonly kvs: Json[] }>();
  for (const kv of kvs) {
    const key = fromBase64(kv["key"]);
    const [head, ...tail] = delimiter ? key.slice(prefix.length).split(delimiter) : [];
    const name = tail.length > 0 ? prefix + head + delimiter : key;
    entries.set(name, { isGroup: tail.length > 0, kvs: [...(entries.get(name)?.kvs ?? []), kv] });
  }
  return entries;
}
