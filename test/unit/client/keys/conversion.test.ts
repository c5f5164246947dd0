/** Checks what is stored for values that a schema converts, and the types of a schema's input and output. */

import assert from "node:assert/strict";
import * as v from "valibot";
import { z } from "zod";
import { type Codec, connect, json, KeyValue, type View } from "../../../../src/client/index.ts";
import { encodeOutput } from "../../../../src/client/keys/conversion.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";

const client = connect("127.0.0.1:1");
const milliseconds = z.number().transform((seconds) => seconds * 1000);

function pairOf(value: string): KeyValue {
  return new KeyValue({
    key: EMPTY,
    value: fromUtf8(value),
    createRevision: 1,
    modRevision: 1,
    version: 1,
    lease: 0n,
  });
}

/** Returns what an update stores if the key has the value `stored`. */
async function update<T, Input>(
  codec: Codec<T, Input>,
  stored: unknown,
  change: (value: T) => T,
): Promise<unknown> {
  const kv = pairOf(JSON.stringify(stored));
  const destination = { scope: client.view("", codec).parts.scope, codec, operation: "update", key: "a" };
  const { bytes } = await encodeOutput(destination, change(await codec.decode(kv.value)), kv);
  return JSON.parse(bytes.toString());
}

const increment = <T extends { n: number }>(value: T): T => ({ ...value, n: value.n + 1 });

describe("The value that an update stores", () => {
  const fields: [title: string, schema: z.ZodType, stored: unknown][] = [
    ["scales a number", milliseconds, 30],
    ["scales and limits a number", milliseconds.transform((ms) => Math.min(ms, 60_000)), 30],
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
