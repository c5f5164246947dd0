/**
 * Mistakes that must not compile, next to the code that was meant. Nothing here runs. `types.slow.test.ts`
 * fails if a line below `@ts-expect-error` has no error.
 */

import { z } from "zod";
import {
  type Codec,
  compare,
  json,
  type KeyValue,
  type Lease,
  type Lock,
  type MetaStoreClient,
  type Mirror,
  op,
  prefix,
  type Session,
  text,
  type View,
} from "../../../src/index.ts";

interface Limits {
  readonly rate: number;
}

const limits = json(z.object({ rate: z.number() }));

export async function transactions(client: MetaStoreClient, lock: Lock): Promise<void> {
  const put = op.put("a", "1");
  const isNew = compare.version("a").equals(0);
  (await client.txn({ if: [isNew], then: [put], else: [op.get("a")] })).succeeded satisfies boolean;
  // @ts-expect-error There is no builder, which could be awaited without being sent.
  await client.txn().do(put);
  // @ts-expect-error A lock has no builder either.
  await lock.txn().do(put);
  // @ts-expect-error The branch is called `then`.
  await client.txn({ do: [put] });
  // @ts-expect-error A branch is an array.
  await client.txn({ then: put });
  // @ts-expect-error The client's own put is sent immediately, outside the transaction.
  await client.txn({ then: [client.put("a", "1")] });
  // @ts-expect-error A condition is not an operation.
  await client.txn({ then: [isNew] });
  // @ts-expect-error The comparison has no operand.
  await client.txn({ if: [compare.version("a")] });
  // @ts-expect-error Operations are opaque.
  put.request;
}

export async function writes(
  client: MetaStoreClient,
  lock: Lock,
  lease: Lease,
  pair?: KeyValue,
): Promise<void> {
  const view = client.view("limits/", limits);
  for (const options of [{ lease }, { lease: lease.id }, { keepLease: true }]) {
    await client.put("a", "1", options);
    await client.kv.put("a", "1", options);
    await lock.put("a", "1", options);
    await view.put("a", { rate: 1 }, options);
    await lock.view(view).put("a", { rate: 1 }, options);
    op.put("a", "1", options);
    await client.atomic((tx) => {
      tx.put("a", "1", options);
      tx.view(view).put("a", { rate: 1 }, options);
    });
  }
  // @ts-expect-error A lock needs the lease itself, in order to notice its loss.
  await client.lock("a", { lease: lease.id });

  await client.put("a", "1", { ifRevision: pair?.revision ?? 0 });
  // @ts-expect-error With exactOptionalPropertyTypes, a revision that may be undefined is rejected.
  await client.put("a", "1", { ifRevision: pair?.revision });

  lock.token satisfies number;
  // @ts-expect-error The fencing token is called `token`.
  lock.revision;
}

export async function values(client: MetaStoreClient, session: Session, pair: KeyValue): Promise<void> {
  await session.register("a", JSON.stringify({ port: 80 }));
  // @ts-expect-error A session does not encode values.
  await session.register("a", { port: 80 });
  // @ts-expect-error The client does not encode values.
  await client.put("a", { port: 80 });
  // @ts-expect-error The protobuf message of a pair is internal, and is not copied.
  ({ ...pair }).message;
  prefix("a/").start satisfies Buffer;

  const view = client.view("timeouts/", json(z.object({ after: z.string().transform(Number) })));
  await view.update("a", (_, decoded) => ({ after: String(decoded.after + 1) }));
  // @ts-expect-error An update returns the schema's input, not its output.
  await view.update("a", (_, decoded) => decoded);
  // @ts-expect-error The initial value is an input too.
  await view.update("a", (stored) => stored, { initial: { after: 1 } });
}

export async function typeArguments(client: MetaStoreClient, lock: Lock, pair: KeyValue): Promise<void> {
  (await client.mirror("limits/", limits)) satisfies Mirror<Limits>;
  (await client.mirror("limits/")) satisfies Mirror<string>;
  const unchecked = client.view("limits/", json());

  // @ts-expect-error Nothing validates the value.
  pair.json<Limits>();
  // @ts-expect-error The value is unknown.
  pair.json() satisfies Limits;
  // @ts-expect-error There is no validator.
  json<Limits>();
  // @ts-expect-error The expected type must not replace the validator.
  json() satisfies Codec<Limits>;
  // @ts-expect-error The function validates nothing.
  json<Limits>((value) => value);
  // @ts-expect-error The schema describes another type.
  json<Limits>(z.string());
  // @ts-expect-error Without a codec, a mirror holds text.
  await client.mirror<Limits>("limits/");
  // @ts-expect-error An undefined codec is no codec.
  await client.mirror<Limits>("limits/", undefined);
  // @ts-expect-error The expected type must not replace the codec.
  (await client.mirror("limits/")) satisfies Mirror<Limits>;
  // @ts-expect-error The codec validates nothing.
  await client.mirror<Limits>("limits/", json());
  // @ts-expect-error The codec validates nothing.
  client.view<Limits>("limits/", json());
  // @ts-expect-error The codec accepts any text.
  client.view<"on" | "off">("flags/", text);
  // @ts-expect-error The codec cannot encode numbers.
  client.view<string | number>("flags/", text);
  // @ts-expect-error The view validates nothing.
  unchecked satisfies View<Limits>;
  // @ts-expect-error The view validates nothing.
  lock.view<Limits, Limits>(unchecked);
  await client.atomic(async (tx) => {
    // @ts-expect-error The view validates nothing.
    tx.view<Limits, Limits>(unchecked);
    // @ts-expect-error Typed reads need a view.
    await tx.getJson<Limits>("limits/api");
  });
}
