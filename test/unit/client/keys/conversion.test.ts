/** Checks what views store and reject, and the types of a codec's input and output. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import * as v from "valibot";
import { z } from "zod";
import { type Codec, connect, json, type Mirror, text, type View } from "../../../../src/client/index.ts";
import { encodeInput, encodeUpdate } from "../../../../src/client/keys/conversion.ts";
import { KeyValue } from "../../../../src/client/kv/key-value.ts";
import { fromUtf8 } from "../../../../src/lib/bytes.ts";

// biome-ignore lint/suspicious/noExplicitAny: Each case has a value of another shape.
type Any = any;
type Change = (stored: Any, decoded: Any) => unknown;

const client = connect("127.0.0.1:1");
const milliseconds = z.number().transform((seconds) => seconds * 1000);
const increment = (value: { n: number }) => ({ ...value, n: value.n + 1 });
const invalid = (message: RegExp) => ({ name: "InvalidValueError", message });

function destinationOf(codec: Codec<Any>) {
  return { scope: client.view("", codec).parts.scope, codec, operation: "write", key: "a" };
}

/** Returns what a put stores. */
async function put(codec: Codec<Any>, value: unknown): Promise<string> {
  return String(await encodeInput(destinationOf(codec), value));
}

/** Returns what an update stores if the key has the value `stored`. */
async function update(
  stored: string | undefined,
  change: Change,
  codec: Codec<Any> = json(),
  initial?: unknown,
) {
  const fields = { key: fromUtf8("a"), createRevision: 1, modRevision: 1, version: 1, lease: 0n };
  const kv = stored === undefined ? undefined : new KeyValue({ ...fields, value: fromUtf8(stored) });
  return String((await encodeUpdate(destinationOf(codec), kv, change, initial)).bytes);
}

describe("The fields that a schema drops", () => {
  const schemas = {
    zod: z.object({ users: z.array(z.object({ name: z.string() })) }),
    valibot: v.object({ users: v.array(v.object({ name: v.string() })) }),
    "a function": (value: Any) => ({ users: value.users.map(({ name }: Any) => ({ name })) }),
  };
  const users = [{ name: "a" }, { name: "b", isAdmin: true }];
  const dropped = invalid(/drops the field "users.isAdmin".*allowDroppedFields/);

  for (const [title, schema] of Object.entries<Any>(schemas)) {
    it(`are rejected at any depth unless they are allowed, with ${title}`, async () => {
      await assert.rejects(put(json(schema), { users }), dropped);
      await assert.rejects(put(json(schema), { users: [], constructor: 1 }), invalid(/"constructor"/));
      await assert.rejects(
        update('{"users":[]}', () => ({ users }), json(schema)),
        dropped,
      );
      await assert.rejects(
        update(undefined, (same) => same, json(schema), { users }),
        dropped,
      );
      const lenient = json(schema, { allowDroppedFields: true });
      assert.equal(await put(lenient, { users }), JSON.stringify({ users }));
    });

    it(`survive an update if they are stored, even in items that move, with ${title}`, async () => {
      const reverse: Change = (stored) => ({ ...stored, users: stored.users.reverse() });
      const stored = await update(JSON.stringify({ users, newer: { a: 1 } }), reverse, json(schema));
      assert.deepEqual(JSON.parse(stored), { users: users.toReversed(), newer: { a: 1 } });
    });
  }

  it("do not include those of sorted items, or of an object that becomes a Map", async () => {
    const sorted = z.array(z.object({ a: z.number().optional() })).transform((all) => all.toReversed());
    assert.equal(await put(json(sorted), [{ a: 1 }, {}]), '[{"a":1},{}]');
    const map = z.record(z.string(), z.number()).transform((all) => new Map(Object.entries(all)));
    assert.equal(await put(json(map), { a: 1 }), '{"a":1}');
  });
});

describe("The value that a put stores", () => {
  class Point {
    readonly x = 1;
  }

  it("is rejected if it would differ on each read", async () => {
    const codec = json(z.object({ id: z.string().default(() => randomUUID()) }));
    await assert.rejects(put(codec, {}), invalid(/the field "id" would differ on each read/));
    assert.equal(await put(codec, { id: "1" }), '{"id":"1"}');
    assert.equal(await put(json(z.string().transform((name) => () => name)), "a"), '"a"');
  });

  it("is rejected if JSON would lose a part of it", async () => {
    for (const codec of [json(), json(z.unknown())]) {
      for (const part of [new Map([[1, 2]]), new Set(), /a/, Number.NaN, 1n, [undefined], () => 1])
        await assert.rejects(put(codec, { part }), invalid(/(part|0): JSON cannot represent/));
      await assert.rejects(put(codec, undefined), invalid(/JSON cannot represent undefined/));
    }
  });

  it("omits undefined fields", async () => {
    assert.equal(await put(json(z.object({ a: z.null() })), { a: null, b: undefined }), '{"a":null}');
  });

  it("may have a Date or an instance of a class only if a validator accepts its JSON form", async () => {
    assert.equal(await put(json(z.coerce.date()), new Date(0)), '"1970-01-01T00:00:00.000Z"');
    assert.equal(
      await put(
        json(() => new Point()),
        new Point(),
      ),
      '{"x":1}',
    );
    await assert.rejects(put(json(z.date()), new Date(0)), invalid(/expected date/));
    for (const value of [new Date(0), new Point()])
      await assert.rejects(put(json(), [value]), invalid(/JSON cannot represent an instance of/));
  });

  it("is not waited for if the call is aborted while the validator is pending", async () => {
    const controller = new AbortController();
    const codec = json(() => new Promise<number>(() => controller.abort()));
    await assert.rejects(client.view("", codec).put("a", 1, { signal: controller.signal }), {
      outcome: "not-applied",
    });
  });
});

describe("The arguments of an update function", () => {
  it("are the stored input and its output, also for the initial value", async () => {
    const both: Change = (stored, decoded) => stored + decoded;
    for (const codec of [json(milliseconds), json((seconds) => Number(seconds) * 1000)]) {
      assert.equal(await update("2", both, codec), "2002");
      assert.equal(await update(undefined, both, codec, 2), "2002");
    }
  });

  it("are both the decoded value with a two-way codec", async () => {
    const codec: Codec<number> = {
      encode: (ms) => String(ms / 1000),
      decode: (bytes) => Number(bytes) * 1000,
    };
    assert.equal(await update("2", (stored, decoded) => stored + decoded, codec), "4");
  });

  it("share nothing with the initial value or a default", async () => {
    const [initial, acl] = [{ ids: [1] }, { deny: ["a"] }];
    const codec = json(z.object({ ids: z.array(z.number()), acl: z.any().default(acl) }));
    const change: Change = (stored, decoded) => {
      stored.ids.push(2);
      decoded.ids.push(3);
      decoded.acl.deny.push("b");
      return stored;
    };
    assert.equal(await update(undefined, change, codec, initial), '{"ids":[1,2]}');
    assert.deepEqual([initial, acl], [{ ids: [1] }, { deny: ["a"] }]);
  });

  it("are not passed if the stored value lacks the type that a validator function returns", async () => {
    for (const [stored, n] of [
      ['{"n":"1"}', 1],
      ["{}", 1],
      ['{"n":{}}', new Map()],
    ] as const)
      await assert.rejects(
        update(
          stored,
          increment,
          json(() => ({ n })),
        ),
        invalid(/"n".*give json\(\) a schema/),
      );
  });

  it("are not passed if the stored value is invalid", () =>
    assert.rejects(
      update('"1"', () => 1, json(z.number())),
      invalid(/stored at revision 1/),
    ));
});

describe("The numbers that an update stores", () => {
  const [id, nextId] = ["9007199254740993001", "9007199254740993002"];

  for (const [title, codec] of [
    ["no schema", json()],
    ["a schema that does not list them", json(z.object({ n: z.number() }))],
  ] as const) {
    it(`keep their stored text if they are unchanged, with ${title}`, async () => {
      const others = String.raw`"id":${id},"a\"[":{"":[{},"1.0,",[1,1.0,1e0],-0.0]},"pi":3.14159265358979323846,"e":1E21`;
      assert.equal(await update(`{"n": 0, ${others}}`, increment, codec), `{"n":1,${others}}`);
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
    it(title, async () => assert.equal(await update(stored, change), expected));

  const rejected: [title: string, stored: string, change: Change, message: RegExp][] = [
    ["moves to another field", `{"a":${id}}`, ({ a }) => ({ b: a }), /"b" may be a rounded copy/],
    [
      "equals another one after rounding",
      `[${id},${nextId}]`,
      (all) => all.slice(1),
      /"0" is one of several/,
    ],
    ["is read as Infinity", '{"n":1,"a":[0,1e999]}', increment, /JSON cannot represent Infinity/],
  ];
  for (const [title, stored, change, message] of rejected)
    it(`are rejected if a rounded number ${title}`, () =>
      assert.rejects(update(stored, change), { name: "InvalidValueError", message }));

  it("are left to a codec that replaces the methods of json()", async () => {
    const codec = { ...json(), encode: String, decode: (bytes: Buffer) => BigInt(bytes.toString()) };
    assert.equal(await update(id, (old) => old + 1n, codec), nextId);
  });
});

describe("The types of a view", () => {
  type IsEqual<Left, Right> = [Left, Right] extends [Right, Left] ? true : false;
  /** Is `true` if the view returns the type `Output` and accepts the type `Input`. */
  type HasTypes<Actual, Output, Input> =
    Actual extends View<infer T, infer I> ? IsEqual<[T, I], [Output, Input]> : false;

  it("are a schema's output for reads and its input for writes, which the compiler checks", async () => {
    const tags = z.string().transform((all) => all.split(","));
    const codec = json(z.object({ tags, n: z.number().default(1) }));
    const view = client.view("", codec);
    const ofValibot = client.view("", json(v.pipe(v.string(), v.transform(Number))));
    const ofFunction = client.view("", json(Number));
    const unchecked = client.view("", json());
    true satisfies HasTypes<
      typeof view,
      { tags: string[]; n: number },
      { tags: string; n?: number | undefined }
    >;
    true satisfies HasTypes<typeof ofValibot, number, string>;
    true satisfies HasTypes<typeof ofFunction, number, number>;
    true satisfies HasTypes<typeof unchecked, unknown, unknown>;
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

  it("cannot be claimed without a codec that decodes them, which the compiler checks", () => {
    const oneWay: Codec<number, string> = { encode: (value) => value, decode: Number };
    const withDefault = json(z.object({ n: z.number().default(1) }));
    void [
      () => client.mirror("a/") satisfies Promise<Mirror<string>>,
      () => client.mirror("a/", withDefault) satisfies Promise<Mirror<{ n: number }>>,
      () => client.view("", { ...oneWay, decodeInput: String }).update("a", (stored) => stored.trim()),
      // @ts-expect-error Nothing checks the type.
      () => json<number>(),
      // @ts-expect-error Nothing checks the type.
      (): Codec<number> => json(),
      // @ts-expect-error Nothing checks the type.
      () => client.view<number>("", json()),
      // @ts-expect-error The values are strings.
      () => client.mirror<number>("a/"),
      // @ts-expect-error The codec cannot encode a number.
      () => client.view<string | number>("", text),
      // @ts-expect-error The codec cannot give update() its input.
      () => client.view("", oneWay),
      // @ts-expect-error The stored value may lack the field.
      (): Codec<{ n: number }> => withDefault,
      // @ts-expect-error The stored value may lack the field.
      () => client.view("", withDefault).update("a", (stored) => ({ n: stored.n + 1 })),
    ];
  });
});
