/**
 * The body of `POST /v1/txn`, and its conversion to a Txn request. The field names are those that `metastore txn`
 * accepts in JSON.
 */

import { z } from "zod";
import {
  type Compare,
  type CompareUnion,
  compareResult,
  compareTarget,
  createRangeRequest,
  type RequestOp,
  type TxnRequest,
} from "../../../../../codec/index.ts";
import { type ByteString, EMPTY, OPEN_END, prefixEnd } from "../../../../../lib/bytes.ts";
import { limits } from "../../../../../lib/limits.ts";
import { validate } from "../input.ts";
import { invalidRequest } from "../problem.ts";
import { bytesField, keyFields, leaseIdSchema, valueFields } from "../schemas.ts";

const flag = (description: string) => z.boolean().optional().describe(description);
const whole = (description: string) => z.int().min(0).optional().describe(description);

const conditionSchema = z
  .strictObject({
    ...keyFields,
    op: z.enum(["=", "!=", "<", ">"]).default("=").describe("The operator. The stored side is on its left."),
    version: whole("Compare the key's version, which is 0 if the key does not exist."),
    create: whole("Compare the key's create revision, which is 0 if the key does not exist."),
    mod: whole("Compare the key's mod revision, which is 0 if the key does not exist."),
    value: valueFields.value.describe("Compare the key's value. This fails if the key does not exist."),
    valueB64: valueFields.valueB64,
    lease: leaseIdSchema
      .optional()
      .describe('Compare the id of the key\'s lease, which is "0" if it has none.'),
  })
  .meta({
    id: "TxnCondition",
    description:
      "A condition on one key. It has exactly one of `version`, `create`, `mod`, `value` and `lease`.",
  });

const rangeSchema = z.strictObject({
  ...keyFields,
  prefix: flag("Select all keys that start with the key."),
  fromKey: flag("Select the key and all keys that sort after it."),
  rangeEnd: z
    .string()
    .optional()
    .describe("Select the keys from the key up to, but not including, this one."),
  rangeEndB64: z.base64().optional().describe("The end of the range in base64, instead of `rangeEnd`."),
});

const getSchema = rangeSchema.extend({
  revision: whole("Read the store as it was at this revision."),
  limit: whole("Maximum number of keys. The default, 0, is no limit."),
  keysOnly: flag("Leave out the values."),
  countOnly: flag("Return only the number of keys."),
});

const putSchema = z.strictObject({
  ...keyFields,
  ...valueFields,
  lease: leaseIdSchema.optional().describe("Attach the key to this lease."),
  previous: flag("Return the key as it was before."),
  ignoreValue: flag("Keep the current value. The key must exist."),
  ignoreLease: flag("Keep the current lease. The key must exist."),
});

const deleteSchema = rangeSchema.extend({
  previous: flag("Return the deleted keys."),
  all: flag("Confirm that an empty key with `prefix` or `fromKey` is meant to delete every key."),
});

interface Operation {
  readonly get?: z.output<typeof getSchema> | undefined;
  readonly put?: z.output<typeof putSchema> | undefined;
  readonly delete?: z.output<typeof deleteSchema> | undefined;
  readonly txn?: TxnDocument | undefined;
}

export interface TxnDocument {
  readonly if?: readonly z.output<typeof conditionSchema>[] | undefined;
  readonly then?: readonly Operation[] | undefined;
  readonly else?: readonly Operation[] | undefined;
}

const operationSchema: z.ZodType<Operation> = z
  .strictObject({
    get: getSchema.optional().describe("Read keys."),
    put: putSchema.optional().describe("Write a key."),
    delete: deleteSchema.optional().describe("Delete keys."),
    txn: z.lazy(() => documentSchema).optional(),
  })
  .meta({ id: "TxnOperation", description: "An operation. It has exactly one of these fields." });

const documentSchema: z.ZodType<TxnDocument> = z
  .strictObject({
    if: z.array(conditionSchema).optional().describe("The conditions."),
    // biome-ignore lint/suspicious/noThenProperty: the format has this field, and its value is never a function.
    then: z.array(operationSchema).optional().describe("The operations to run if all conditions hold."),
    else: z.array(operationSchema).optional().describe("The operations to run otherwise."),
  })
  .meta({ id: "Txn", description: "A transaction." });

export const txnSchema = z.preprocess((body) => {
  checkItems(body, [], { itemsLeft: limits.httpGatewayRequestEntriesMax });
  return body;
}, documentSchema);

/**
 * Validates the conditions and operations of a body one at a time, and throws a 400 error at the first invalid one.
 * Given the whole body, zod would collect every error, which blocks the event loop for seconds if a client sends
 * thousands of invalid items.
 */
function checkItems(txn: unknown, path: readonly PropertyKey[], budget: { itemsLeft: number }): void {
  const lists = Object(txn);
  for (const name of ["if", "then", "else"]) {
    for (const [i, item] of Array.isArray(lists[name]) ? lists[name].entries() : []) {
      if (--budget.itemsLeft < 0) {
        const message = `the transaction has more than ${limits.httpGatewayRequestEntriesMax} conditions and operations`;
        throw invalidRequest(message, "split it into smaller transactions");
      }
      const nested = name === "if" ? undefined : item?.txn;
      const schema = name === "if" ? conditionSchema : operationSchema;
      const shallow = nested === undefined ? item : { ...item, txn: withoutItems(nested) };
      if (!schema.safeParse(shallow).success)
        validate<unknown>(schema, shallow, "request body", [...path, name, i]);
      if (nested !== undefined) checkItems(nested, [...path, name, i, "txn"], budget);
    }
  }
}

/**
 * Returns a copy of a nested transaction without its conditions and operations, so that its own fields can be
 * validated separately. A value that is not an object is returned unchanged.
 */
function withoutItems(txn: unknown): unknown {
  if (typeof txn !== "object" || txn === null || Array.isArray(txn)) return txn;
  return Object.fromEntries(
    Object.entries(txn).map(([name, value]) => [name, Array.isArray(value) ? [] : value]),
  );
}

/**
 * Converts a validated document to a Txn request.
 *
 * @param path - The position of a nested transaction in the body, for error messages.
 * @throws HttpError with status 400 if a required field is missing or fields contradict each other.
 */
export function toTxnRequest(document: TxnDocument, path = ""): TxnRequest {
  const operations = (name: "then" | "else"): RequestOp[] =>
    (document[name] ?? []).map((operation, i) => toOperation(operation, `${path}${name}[${i}]`));
  return {
    compare: (document.if ?? []).map((condition, i) => toCompare(condition, `${path}if[${i}]`)),
    success: operations("then"),
    failure: operations("else"),
  };
}

const resultByOperator = {
  "=": compareResult.equal,
  "!=": compareResult.notEqual,
  "<": compareResult.less,
  ">": compareResult.greater,
};

function toCompare(condition: z.output<typeof conditionSchema>, path: string): Compare {
  const { version, create, mod, lease } = condition;
  const value = bytesField(condition, "value");
  const targets: [target: number, CompareUnion][] = [];
  if (version !== undefined) targets.push([compareTarget.version, { case: "version", value: version }]);
  if (create !== undefined) targets.push([compareTarget.create, { case: "createRevision", value: create }]);
  if (mod !== undefined) targets.push([compareTarget.mod, { case: "modRevision", value: mod }]);
  if (value !== undefined) targets.push([compareTarget.value, { case: "value", value }]);
  if (lease !== undefined) targets.push([compareTarget.lease, { case: "lease", value: lease }]);
  if (targets.length !== 1) {
    throw invalidRequest(
      `${path} must have exactly one comparison target, but has ${targets.length}`,
      "use one of version, create, mod, value and lease",
    );
  }
  const [target, union] = targets[0]!;
  const key = requiredField(condition, "key", path);
  return { key, rangeEnd: EMPTY, result: resultByOperator[condition.op], target, union };
}

function toOperation(operation: Operation, path: string): RequestOp {
  const { get, put, delete: deletion, txn } = operation;
  const count = Object.keys(operation).length;
  if (count === 1) {
    if (get !== undefined) return toGet(get, `${path}.get`);
    if (put !== undefined) return toPut(put, `${path}.put`);
    if (deletion !== undefined) return toDelete(deletion, `${path}.delete`);
    if (txn !== undefined) return { case: "txn", request: toTxnRequest(txn, `${path}.txn.`) };
  }
  throw invalidRequest(
    `${path} must contain exactly one operation, but has ${count}`,
    "put each get, put, delete or txn in its own list item",
  );
}

function toGet(get: z.output<typeof getSchema>, path: string): RequestOp {
  const { revision = 0, limit = 0, keysOnly = false, countOnly = false } = get;
  const request = createRangeRequest({ ...toRange(get, path), revision, limit, keysOnly, countOnly });
  return { case: "range", request };
}

function toPut(put: z.output<typeof putSchema>, path: string): RequestOp {
  const { lease = 0n, previous: prevKv = false, ignoreValue = false, ignoreLease = false } = put;
  const key = requiredField(put, "key", path);
  const value = ignoreValue ? (bytesField(put, "value") ?? EMPTY) : requiredField(put, "value", path);
  return { case: "put", request: { key, value, lease, prevKv, ignoreValue, ignoreLease } };
}

function toDelete(deletion: z.output<typeof deleteSchema>, path: string): RequestOp {
  const range = toRange(deletion, path);
  if (range.key !== bytesField(deletion, "key") && !deletion.all)
    throw invalidRequest(
      `${path} has an empty key and would delete every key`,
      'to confirm, add "all": true',
    );
  return { case: "deleteRange", request: { ...range, prevKv: deletion.previous ?? false } };
}

/** Returns the selected keys in etcd's notation, in which a range from the first key starts with a zero byte. */
function toRange(
  range: z.output<typeof rangeSchema>,
  path: string,
): { key: ByteString; rangeEnd: ByteString } {
  const { prefix, fromKey } = range;
  const key = requiredField(range, "key", path);
  const rangeEnd = bytesField(range, "rangeEnd");
  if ([prefix, fromKey, rangeEnd !== undefined].filter(Boolean).length > 1)
    throw invalidRequest(
      `${path} has more than one of prefix, fromKey and rangeEnd`,
      "keep only one of them",
    );
  if (!prefix && !fromKey) return { key, rangeEnd: rangeEnd ?? EMPTY };
  if (key === EMPTY) return { key: OPEN_END, rangeEnd: OPEN_END };
  return { key, rangeEnd: prefix ? prefixEnd(key) : OPEN_END };
}

function requiredField(
  fields: Parameters<typeof bytesField<"key" | "value">>[0],
  name: "key" | "value",
  path: string,
): ByteString {
  const bytes = bytesField(fields, name);
  if (bytes === undefined) throw invalidRequest(`${path} has no ${name}`, `add ${name} or ${name}B64`);
  return bytes;
}
