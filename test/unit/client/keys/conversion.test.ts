/** Checks what is stored for values that a schema converts, and the types of a schema's input and output. */

import assert from "node:assert/strict";
import * as v from "valibot";
import { z } from "zod";
import { type Codec, connect, json, KeyValue, type View } from "../../../../src/client/index.ts";
import { decodeEntry } from "../../../../src/client/keys/codec.ts";
import { encodeInput, encodeOutput } from "../../../../src/client/keys/conversion.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";
import { openClients, startFakeServer } from "../fake-server.ts";

const client = connect("127.0.0.1:1");
const milliseconds = z.number().transform((seconds) => seconds * 1000);
const limited = milliseconds.transform((ms) => Math.min(ms, 60_000));
const expanded = z.string().transform((text) => text.replace("$PW", "secret"));
const sorted = z.array(z.string().toLowerCase()).transform((all) => all.toSorted());
const derived = z.object({ n: z.number() }).transform(({ n }) => ({ n, isBig: n > 1 }));

function pairOf(value: string, key = "a"): KeyValue {
  return new KeyValue({
    key: fromUtf8(key),
    value: fromUtf8(value),
    createRevision: 1,
    modRevision: 1,
    version: 1,
    lease: 0n,
  });
}

function destinationOf<T, Input>(codec: Codec<T, Input>, key: string) {
  return { scope: client.view("", codec).parts.scope, codec, operation: "write", key };
}

/** Returns what an update stores if the key has the value `stored`. */
async function update<T, Input>(
  codec: Codec<T, Input>,
  stored: unknown,
  change: (value: T) => T,
): Promise<unknown> {
  const kv = pairOf(JSON.stringify(stored));
  const { bytes } = await encodeOutput(destinationOf(codec, "a"), change(await codec.decode(kv.value)), kv);
  return JSON.parse(bytes.toString());
}

const increment = <T extends { n: number }>(value: T): T => ({ ...value, n: value.n + 1 });

describe("The numbers that an update stores", () => {
  // biome-ignore lint/suspicious/noExplicitAny: Each case has a value of another shape.
  type Change = (value: any) => unknown;
  const updateText = async (stored: string, change: Change, codec: Codec<unknown> = json()) => {
    const kv = pairOf(stored);
    const { bytes } = await encodeOutput(destinationOf(codec, "a"), change(await codec.decode(kv.value)), kv);
    return bytes.toString();
  };
  const [id, nextId] = ["9007199254740993001", "9007199254740993002"];

  for (const [title, codec] of [
    ["no schema", json()],
    ["a schema that does not list them", json(z.object({ n: z.number() }))],
  ] as const) {
    it(`keep their stored text if they are unchanged, with ${title}`, async () => {
      const others = String.raw`"id":${id},"a\"[":{"":[{},"1.0,",[1,1.0,1e0],-0.0]},"pi":3.14159265358979323846,"e":1E21`;
      assert.equal(await updateText(`{"n": 0, ${others}}`, increment, codec), `{"n":1,${others}}`);
    });
  }

  const cases: [title: string, stored: string, change: Change, expected: string][] = [
    ["keep their text if they are the whole value", id, (same) => same, id],
    [
      "keep their text in items that move",
      `[{"id":${id}},{"id":2.0}]`,
      (all) => all.reverse(),
      `[{"id":2.0},{"id":${id}}]`,
    ],
    ["keep their text under a name with an escape", `{"\\u003c":${id}}`, (same) => same, `{"<":${id}}`],
    [
      "are replaced if the function changes them",
      `{"id":${id},"n":1.0}`,
      () => ({ id: 1, n: 2 }),
      '{"id":1,"n":2}',
    ],
    [
      "may be copied if they are not rounded",
      '{"a":0.0150e5}',
      ({ a }) => ({ a, b: a }),
      '{"a":0.0150e5,"b":1500}',
    ],
  ];
  for (const [title, stored, change, expected] of cases)
    it(title, async () => assert.equal(await updateText(stored, change), expected));

  const rejected: [title: string, stored: string, change: Change, message: RegExp][] = [
    ["moves to another field", `{"a":${id}}`, ({ a }) => ({ b: a }), /"b" may be a rounded copy/],
    [
      "equals another one after rounding",
      `[${id},${nextId}]`,
      (all) => all.slice(1),
      /"0" is one of several/,
    ],
    [
      "is read as Infinity",
      '{"n":1,"a":[0,1e999]}',
      increment,
      /"a.1" is stored as a number that is too large/,
    ],
  ];
  for (const [title, stored, change, message] of rejected)
    it(`are rejected if a rounded number ${title}`, () =>
      assert.rejects(updateText(stored, change), { name: "InvalidValueError", message }));

  it("are left to a codec that replaces the methods of json()", async () => {
    const codec = { ...json(), encode: String, decode: (bytes: Buffer) => BigInt(bytes.toString()) };
    assert.equal(await updateText(id, (old) => old + 1n, codec), nextId);
  });
});

describe("The value that an update stores", () => {
  const fields: [title: string, schema: z.ZodType, stored: unknown][] = [
    ["scales a number", milliseconds, 30],
    ["scales and limits a number", limited, 30],
    ["expands a variable", expanded, "pg://u:$PW@h"],
    ["limits a number", z.number().transform((n) => Math.min(n, 10)), 50],
    ["has a fallback", z.enum(["a"]).catch("a"), "newer"],
    ["drops unknown fields", z.object({}), { newer: true }],
    ["splits a string", z.string().transform((text) => text.split(",")), "a,b"],
    ["returns a bigint", z.string().transform(BigInt), "12"],
    [
      "returns a Map",
      z.record(z.string(), z.number()).transform((all) => new Map(Object.entries(all))),
      { a: 1 },
    ],
    [
      "renames an optional field",
      z.object({ s: z.number().optional() }).transform(({ s }) => ({ ms: s })),
      { s: 3 },
    ],
  ];
  for (const [title, field, stored] of fields) {
    it(`keeps the stored form of an unchanged field whose schema ${title}`, async () => {
      const codec = json(z.object({ field, n: z.number() }));
      assert.deepEqual(await update(codec, { field: stored, n: 1 }, increment), { field: stored, n: 2 });
      const inPlace = await update(codec, { field: stored, n: 1 }, (old) => Object.assign(old, { n: 2 }));
      assert.deepEqual(inPlace, { field: stored, n: 2 });
    });
  }

  it("keeps the stored form of array items that the function has moved, in place", async () => {
    const codec = json(z.array(z.object({ wait: milliseconds })));
    const stored = await update(codec, [{ wait: 1 }, { wait: 2 }, { wait: 3 }], (items) =>
      items.reverse().slice(1),
    );
    assert.deepEqual(stored, [{ wait: 2 }, { wait: 1 }]);
  });

  it("has a changed field whose conversion JSON reverses", async () => {
    const codec = json(z.object({ at: z.string().transform((text) => new Date(text)) }));
    const stored = await update(codec, { at: "2020-01-01" }, () => ({ at: new Date(0) }));
    assert.deepEqual(stored, { at: "1970-01-01T00:00:00.000Z" });
  });

  it("has a change that the schema only normalizes", async () => {
    assert.deepEqual(await update(json(sorted), ["c", "b"], (all) => [...all, "a"]), ["b", "c", "a"]);
    assert.deepEqual(await update(json(derived), { n: 1 }, increment), { n: 2 });
    const codec = json(z.object({ wait: milliseconds, name: z.string().toLowerCase() }));
    for (const name of ["Bob", "A"]) {
      const stored = await update(codec, { wait: 1, name: "a" }, (old) => ({ ...old, name }));
      assert.deepEqual(stored, { wait: 1, name });
    }
  });

  it("is rejected if the schema would ignore the change, or scale it up to a limit", async () => {
    const renamed = json(z.object({ s: z.number() }).transform(({ s }) => ({ n: s })));
    await assert.rejects(update(renamed, { s: 1 }, increment), /the field "n"/);
    await assert.rejects(update(json(z.object({ n: limited })), { n: 30 }, increment), /the field "n"/);
  });

  const ignored: [title: string, schema: z.ZodType, stored: unknown, wanted: unknown][] = [
    ["parses a boolean", z.preprocess((text) => text === "true", z.boolean()), "false", true],
    ["has a fallback", z.unknown().transform((name) => (name === "debug" ? 2 : 0)), "off", 2],
    ["replaces an empty array", z.array(z.string()).min(1).catch(["a"]), ["b"], []],
    [
      "renames a field of a new item",
      z.array(z.object({ r: z.string().default("guest") }).transform(({ r }) => ({ role: r }))),
      [],
      [{ role: "admin" }],
    ],
    [
      "returns a Map",
      z.record(z.string(), z.string()).transform((all) => new Map(Object.entries(all))),
      {},
      new Map([["a", "b"]]),
    ],
  ];
  for (const [title, field, stored, wanted] of ignored) {
    it(`is rejected if the change is lost in a schema that ${title}`, async () => {
      const updating = update(json(z.object({ field })), { field: stored }, () => ({ field: wanted }));
      await assert.rejects(updating, /the field "field.*(ignores it|JSON cannot represent)/);
    });
  }

  /** Switches a union from a branch with the field `from` to one with the field `to`. Both compute `url`. */
  function switchBranch(from: z.ZodType, to: z.ZodType, field?: unknown) {
    const branch = (kind: string, field: z.ZodType) =>
      z.object({ kind: z.literal(kind), field, pw: expanded });
    const schema = z
      .union([branch("a", from), branch("b", to)])
      .transform((all) => ({ ...all, url: all.pw }));
    return update(json(schema), { kind: "a", field, pw: "$PW" }, (old) => ({ ...old, kind: "b" }));
  }

  it("has the default of the previous branch of a union, and no expanded secret", async () => {
    for (const to of [z.number().default(443), z.number()])
      assert.deepEqual(await switchBranch(z.number().default(80), to), { kind: "b", field: 80, pw: "$PW" });
  });

  it("is rejected if another branch of a union would change a field", async () => {
    await assert.rejects(switchBranch(milliseconds, z.number(), 30), /the field "field"/);
    await assert.rejects(switchBranch(z.number(), milliseconds, 30), /the field "field"/);
    await assert.rejects(switchBranch(expanded, z.string(), "$PW"), /the field "field"/);
    await assert.rejects(
      switchBranch(z.number().default(80), z.number().min(443).default(443)),
      /the field "field"/,
    );
  });

  it("lets a computed field follow the change, if it is stored or the schema is strict", async () => {
    assert.deepEqual(await update(json(derived), { n: 1, isBig: false }, increment), { n: 2, isBig: false });
    const strict = z.strictObject({ n: z.number() }).transform(({ n }) => ({ n, isBig: n > 1 }));
    assert.deepEqual(await update(json(strict), { n: 1 }, increment), { n: 2 });
  });

  it("lacks an omitted field that has a default, and is rejected if that field is not stored", async () => {
    const codec = json<{ n?: number }, unknown>(z.object({ n: z.number().default(3) }));
    assert.deepEqual(await update(codec, { n: 4 }, () => ({})), {});
    await assert.rejects(
      update(codec, {}, () => ({})),
      /"n" cannot be removed, because it is not stored/,
    );
  });

  it("has the changes to all entries of a large record, without decoding it for each of them", async () => {
    const recordOf = (n: number) =>
      Object.fromEntries(Array.from({ length: 3000 }, (_, index) => [`k${index}`, n]));
    let decodings = 0;
    const codec = json((value) => {
      decodings++;
      return value;
    });
    assert.deepEqual(await update(codec, recordOf(1), () => recordOf(2)), recordOf(2));
    assert.ok(decodings < 10, `${decodings} decodings`);
  });

  it("is rejected if private fields could hide a change", async () => {
    class Money {
      readonly currency = "EUR";
      #cents: number;
      constructor(cents: number) {
        this.#cents = cents;
      }
      add(cents: number): this {
        this.#cents += cents;
        return this;
      }
    }
    const codec = json(z.object({ price: z.number().transform((cents) => new Money(cents)) }));
    await assert.rejects(
      update(codec, { price: 5 }, () => ({ price: new Money(6) })),
      /toJSON/,
    );
    await assert.rejects(
      update(codec, { price: 5 }, ({ price }) => ({ price: price.add(1) })),
      /toJSON/,
    );
  });

  it("is rejected if it is unclear which stored item an item of an array comes from", async () => {
    const users = json(z.array(z.object({ name: expanded })));
    const rename = (all: { name: string }[]) => all.slice(1).map(() => ({ name: "bobby" }));
    const [alice, bob] = [{ name: "alice", admin: true }, { name: "bob" }];
    await assert.rejects(update(users, [alice, bob], rename), /which stored item/);
    await assert.rejects(
      update(users, [alice, { name: "alice" }], (all) => all.slice(1)),
      /which stored item/,
    );
    await assert.rejects(
      update(json(sorted), ["B", "a"], (all) => all.slice(1)),
      /which stored item/,
    );
    await assert.rejects(update(users, [bob, { name: "carol", deny: [] }], rename), /which stored item/);
    const edited = await update(users, [alice, bob], (all) => [all[0]!, ...rename(all)]);
    assert.deepEqual(edited, [alice, { name: "bobby" }]);
  });

  it("is rejected with advice if the key is new and the schema would convert the initial value", async () => {
    for (const n of [milliseconds, limited]) {
      const destination = destinationOf(json(z.object({ n })), "new");
      await assert.rejects(encodeOutput(destination, { n: 30_000 }, undefined), /the field "n".*create\(\)/);
    }
  });

  it("may lose details that the format cannot hold if there is no schema", async () => {
    assert.deepEqual(await update(json<number[]>(), [1], () => [Number.NaN]), [null]);
  });

  it("is rejected if a function or a custom codec would convert it again", async () => {
    const scaled = json((value) => (value as number) * 1000);
    const custom: Codec<number> = { encode: String, decode: (bytes) => Number(bytes) * 1000 };
    for (const codec of [scaled, custom])
      await assert.rejects(
        update(codec, 30, (ms) => ms + 1),
        /the value would be read back as something else/,
      );
  });
});

describe("The argument of an update function", () => {
  const open = openClients();

  it("is a copy that shares nothing with the initial value or a default, also in a transaction", async () => {
    const { endpoint } = await startFakeServer({
      unary: { "KV/Range": () => Buffer.alloc(0), "KV/Txn": () => Buffer.alloc(0) },
    });
    const connected = open({ endpoints: endpoint, timeoutMs: 60_000 });
    const create = () => ({
      acl: { deny: ["a"] },
      at: new Date(0),
      ids: new Set([1]),
      all: new Map([["a", [1]]]),
    });
    const initial = create();
    const view = connected.view("", json<typeof initial>());
    const change = (value: typeof initial) => {
      assert.deepEqual(value, initial);
      value.acl.deny.push("b");
      value.at.setTime(1);
      value.ids.add(2);
      value.all.get("a")!.push(2);
      throw new Error("changed");
    };
    await assert.rejects(view.update("a", change, { initial }), /changed/);
    await assert.rejects(
      connected.atomic((tx) => tx.view(view).update("a", change, { initial })),
      /changed/,
    );
    assert.deepEqual(initial, create());
  });
});

describe("A put after a read", () => {
  let keys = 0;
  /** Reads a new key that has the value `stored`, and encodes the result of `change` for that key. */
  async function writeBack<T, Input>(codec: Codec<T, Input>, stored: unknown, change: (value: T) => Input) {
    const destination = destinationOf(codec, `read-${keys++}`);
    const kv = pairOf(JSON.stringify(stored), destination.key);
    const { value } = await decodeEntry(destination.scope, codec, "get", kv);
    return JSON.parse((await encodeInput(destination, change(value))).toString());
  }

  it("is rejected if it has a value that the schema would convert again, whatever the store has now", async () => {
    for (const wait of [milliseconds, limited, milliseconds.prefault(2)]) {
      const codec = json(z.object({ wait }));
      await assert.rejects(
        writeBack(codec, { wait: 2 }, (read) => ({ ...read })),
        /"wait".*second time/,
      );
      await assert.rejects(
        writeBack(json(z.array(wait)), [1, 2], (all) => all.slice(1)),
        /second time/,
      );
    }
  });

  it("is accepted if it has new input, or if the schema only normalizes", async () => {
    assert.equal(await writeBack(json(milliseconds), 1, () => 2), 2);
    assert.deepEqual(await writeBack(json(sorted), ["C", "b"], (all) => [...all, "a"]), ["b", "c", "a"]);
    assert.deepEqual(await writeBack(json(derived), { n: 1 }, increment), { n: 2, isBig: false });
  });

  it("ends when it is aborted while the validator is pending", async () => {
    const controller = new AbortController();
    const view = client.view(
      "",
      json(() => new Promise<number>(() => controller.abort())),
    );
    await assert.rejects(view.put("a", 1, { signal: controller.signal }), { outcome: "not-applied" });
  });
});

describe("The types of a view", () => {
  type IsEqual<Left, Right> = [Left, Right] extends [Right, Left] ? true : false;
  /** Is `true` if the view returns the type `Output` and accepts the type `Input`. */
  type HasTypes<Actual, Output, Input> =
    Actual extends View<infer T, infer I> ? IsEqual<[T, I], [Output, Input]> : false;

  it("are a schema's output for reads and its input for writes, which the compiler checks", async () => {
    const tags = z.string().transform((text) => text.split(","));
    const codec = json(z.object({ tags, n: z.number().default(1) }));
    const view = client.view("", codec);
    const ofValibot = client.view("", json(v.pipe(v.string(), v.transform(Number))));
    const ofFunction = client.view("", json(Number));
    const unchecked = client.view("", json<boolean>());
    true satisfies HasTypes<
      typeof view,
      { tags: string[]; n: number },
      { tags: string; n?: number | undefined }
    >;
    true satisfies HasTypes<typeof ofValibot, number, string>;
    true satisfies HasTypes<typeof ofFunction, number, number>;
    true satisfies HasTypes<typeof unchecked, boolean, boolean>;
    const output = await codec.decode(Buffer.from(codec.encode({ tags: "a,b" })));
    assert.deepEqual(output, { tags: ["a", "b"], n: 1 });
    for (const write of [
      // @ts-expect-error The output is not an input.
      () => view.put("a", output),
      // @ts-expect-error The output is not an input.
      () => view.create("a", output),
      // @ts-expect-error The output is not an input.
      () => client.atomic((tx) => tx.view(view).put("a", output)),
    ])
      await assert.rejects(write, { name: "InvalidValueError" });
  });

  it("can be given to json() of a key-value pair", () => {
    assert.equal(pairOf('{"n":1}').json<{ n: number }>().n, 1);
  });
});
