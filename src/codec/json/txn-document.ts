/**
 * The transaction document that `POST /v1/txn` and `metastore txn` accept, and its conversion to a Txn request.
 * It is not exported from index.ts, because the client library and most commands must not load zod.
 */

import { z } from "zod";
import {
  type ByteString,
  EMPTY,
  fromBytes,
  fromUtf8,
  isEveryKey,
  OPEN_END,
  prefixEnd,
} from "../../lib/bytes.ts";
import { UsageError } from "../../lib/errors.ts";
import {
  type Compare,
  type CompareUnion,
  compareResult,
  compareTarget,
  createRangeRequest,
  type RequestOp,
  type TxnRequest,
} from "../index.ts";

const flag = (description: string) => z.boolean().nullish().describe(description);
const base64 = (description: string) => z.base64().optional().describe(description);
const text = (description: string) =>
  z.union([z.string(), z.number()], "expected a string or a number").optional().describe(description);

const fromDecimal = (value: unknown) =>
  typeof value === "string" && /^-?\d+(\.\d+)?(e[+-]?\d+)?$/i.test(value) ? Number(value) : value;
const whole = (description: string) =>
  z.preprocess(fromDecimal, z.int().min(0)).optional().describe(description);

/** Some programs write the number 0 as 0.0. */
const withoutZeroFraction = (value: unknown) =>
  typeof value === "string" ? value.replace(/\.0+$/, "") : value;
const hexId = z.string().regex(/^(0[xX])?[0-9a-fA-F]{1,16}$/, "expected up to 16 hexadecimal digits");
const leaseId = (description: string) =>
  z.preprocess(withoutZeroFraction, hexId).optional().describe(description);

const keyFields = {
  key: text("The key, if it is valid UTF-8."),
  keyB64: base64("The key in base64, instead of `key`."),
};
const valueB64 = base64("The value in base64, instead of `value`.");

const conditionSchema = z
  .strictObject({
    ...keyFields,
    op: z
      .enum(["=", "!=", "<", ">"])
      .nullish()
      .describe("The operator, by default `=`. The stored side is on its left."),
    version: whole("Compare the key's version, which is 0 if the key does not exist."),
    create: whole("Compare the key's create revision, which is 0 if the key does not exist."),
    mod: whole("Compare the key's mod revision, which is 0 if the key does not exist."),
    value: text("Compare the key's value. This fails if the key does not exist."),
    valueB64,
    lease: leaseId('Compare the id of the key\'s lease, which is "0" if it has none.'),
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
  rangeEnd: text("Select the keys from the key up to, but not including, this one."),
  rangeEndB64: base64("The end of the range in base64, instead of `rangeEnd`."),
});

const getSchema = rangeSchema.extend({
  revision: whole("Read the store as it was at this revision."),
  limit: whole("Maximum number of keys. The default, 0, is no limit."),
  keysOnly: flag("Leave out the values."),
  countOnly: flag("Return only the number of keys."),
});

const putSchema = z.strictObject({
  ...keyFields,
  value: text("The value, if it is valid UTF-8. A number is stored as it is written."),
  valueB64,
  lease: leaseId("Attach the key to this lease."),
  previous: flag("Return the key as it was before."),
  ignoreValue: flag("Keep the current value. The key must exist."),
  ignoreLease: flag("Keep the current lease. The key must exist."),
});

const deleteSchema = rangeSchema.extend({
  previous: flag("Return the deleted keys."),
  all: flag("Confirm that a range of all keys, such as an empty key with `prefix`, is meant to be deleted."),
});

const operationOf = (txn: z.ZodType) =>
  z.strictObject({
    get: getSchema.optional().describe("Read keys."),
    put: putSchema.optional().describe("Write a key."),
    delete: deleteSchema.optional().describe("Delete keys."),
    txn: txn.optional(),
  });

const txnOf = (condition: z.ZodType, operation: z.ZodType) =>
  z.strictObject({
    if: z.array(condition).optional().describe("The conditions."),
    then: z.array(operation).nullish().describe("The operations to run if all conditions hold."),
    else: z.array(operation).nullish().describe("The operations to run otherwise."),
  });

/** The whole document, for the OpenAPI description. */
export const txnSchema: z.ZodType = txnOf(
  conditionSchema,
  operationOf(z.lazy(() => txnSchema)).meta({
    id: "TxnOperation",
    description: "An operation. It has exactly one of these fields.",
  }),
).meta({ id: "Txn", description: "A transaction." });

// A document is validated one item at a time. Given all of it, zod would collect every error, which blocks the
// event loop for seconds if a client sends thousands of invalid items.
const shallowTxnSchema = txnOf(z.unknown(), z.unknown());
const shallowOperationSchema = operationOf(z.unknown());

/** What differs between the programs that read a transaction document. */
export interface TxnDocumentOptions {
  /** The name of the document in error messages. */
  readonly subject: string;
  /** The hint for a document that does not match the schema. */
  readonly formatHint: string;
  /** The hint for a delete of every key that is not confirmed. */
  readonly confirmationHint: string;
  /** Confirms every such delete, as if it had the field `all`. */
  readonly isConfirmed?: boolean;
  /** Reads `if: null`, which is YAML's empty `if:`, as no conditions. From a program, it is more likely a bug. */
  readonly acceptsNullIf?: boolean;
  /** Rejects an unconfirmed delete up to "\0", which is etcd's notation for `fromKey` but looks like an empty range. */
  readonly rejectsOpenEnd?: boolean;
  /** Maximum number of conditions and operations, including nested ones. */
  readonly itemsMax?: number;
  /** Converts the text of `key` and `rangeEnd` to bytes. By default the text is encoded as UTF-8. */
  readonly parseKey?: (text: string) => Buffer;
  /** Converts a list item that is a string to an object. By default such an item is invalid. */
  readonly parseLine?: (line: string, list: "if" | "then" | "else") => unknown;
}

/** The properties in which a number stands for the text that it was written as: the value 1.0 must not be stored as "1". */
export const txnTextProperties: ReadonlySet<string> = new Set<BytesName>(["key", "value", "rangeEnd"]);

/**
 * Validates a document and converts it to a request. The caller's parser must return the numbers in
 * {@link txnTextProperties} as strings.
 *
 * @throws UsageError for the first invalid item.
 */
export function toTxnRequest(document: unknown, options: TxnDocumentOptions): TxnRequest {
  return new DocumentReader(options).readTxn(document, "");
}

class DocumentReader {
  readonly #options: TxnDocumentOptions;
  #itemCount = 0;

  constructor(options: TxnDocumentOptions) {
    this.#options = options;
  }

  readTxn(txn: unknown, path: string): TxnRequest {
    const dropsIf = this.#options.acceptsNullIf && (txn as { if?: unknown } | null)?.if === null;
    const lists = this.#validate(shallowTxnSchema, dropsIf ? { ...(txn as object), if: [] } : txn, path);
    const { itemsMax = Number.POSITIVE_INFINITY, parseLine } = this.#options;
    const read = <T>(name: keyof typeof lists, convert: (item: unknown, path: string) => T): T[] =>
      (lists[name] ?? []).map((item, i) => {
        if (++this.#itemCount > itemsMax) {
          const message = `the transaction has more than ${itemsMax} conditions and operations`;
          throw new UsageError(message, "split it into smaller transactions");
        }
        const fields = typeof item === "string" && parseLine ? parseLine(item, name) : item;
        return convert(fields, joinPath(path, `${name}[${i}]`));
      });
    return {
      compare: read("if", (item, at) =>
        toCompare(this.#withKeys(this.#validate(conditionSchema, item, at)), at),
      ),
      success: read("then", (item, at) => this.#readOperation(item, at)),
      failure: read("else", (item, at) => this.#readOperation(item, at)),
    };
  }

  #readOperation(item: unknown, path: string): RequestOp {
    const operation = this.#validate(shallowOperationSchema, item, path);
    const count = Object.keys(operation).length;
    if (count !== 1) {
      throw new UsageError(
        `${path} must contain exactly one operation, but has ${count}`,
        "put each get, put, delete or txn in its own list item",
      );
    }
    if (operation.get !== undefined) return toGet(this.#withKeys(operation.get), `${path}.get`);
    if (operation.put !== undefined) return toPut(this.#withKeys(operation.put), `${path}.put`);
    if (operation.delete !== undefined)
      return toDelete(this.#withKeys(operation.delete), `${path}.delete`, this.#options);
    return { case: "txn", request: this.readTxn(operation.txn, `${path}.txn`) };
  }

  /** Applies the option `parseKey`. Invalid fields are left as they are, for the later checks to report. */
  #withKeys<T extends BytesFields>(fields: T): T {
    const { parseKey } = this.#options;
    let result = fields;
    for (const name of ["key", "rangeEnd"] as const) {
      const plain = fields[name]?.toString();
      if (parseKey !== undefined && plain?.isWellFormed() && fields[`${name}B64`] === undefined)
        result = { ...result, [name]: undefined, [`${name}B64`]: parseKey(plain).toString("base64") };
    }
    return result;
  }

  #validate<T>(schema: z.ZodType<T>, input: unknown, path: string): T {
    const result = schema.safeParse(input);
    if (result.success) return result.data;
    const { subject, formatHint } = this.#options;
    const { path: inner = [], message = "" } = result.error.issues[0] ?? {};
    const field = joinPath(path, z.core.toDotPath(inner));
    const where = field === "" ? subject : `${subject} "${field}"`;
    throw new UsageError(`invalid ${where}: ${message.replace(/^Invalid input: /, "")}`, formatHint);
  }
}

function joinPath(parent: string, child: string): string {
  return parent === "" || child === "" ? parent + child : `${parent}.${child}`;
}

const resultByOperator = {
  "=": compareResult.equal,
  "!=": compareResult.notEqual,
  "<": compareResult.less,
  ">": compareResult.greater,
};

function toCompare(condition: z.output<typeof conditionSchema>, path: string): Compare {
  const { version, create, mod, lease } = condition;
  const value = optionalBytes(condition, "value", path);
  const targets: [target: number, CompareUnion][] = [];
  if (version !== undefined) targets.push([compareTarget.version, { case: "version", value: version }]);
  if (create !== undefined) targets.push([compareTarget.create, { case: "createRevision", value: create }]);
  if (mod !== undefined) targets.push([compareTarget.mod, { case: "modRevision", value: mod }]);
  if (value !== undefined) targets.push([compareTarget.value, { case: "value", value }]);
  if (lease !== undefined) targets.push([compareTarget.lease, { case: "lease", value: toLeaseId(lease) }]);
  if (targets.length !== 1) {
    throw new UsageError(
      `${path} must have exactly one comparison target, but has ${targets.length}`,
      "use one of version, create, mod, value and lease",
    );
  }
  const [target, union] = targets[0]!;
  const key = requiredBytes(condition, "key", path);
  return { result: resultByOperator[condition.op ?? "="], target, key, union, rangeEnd: EMPTY };
}

function toGet(get: z.output<typeof getSchema>, path: string): RequestOp {
  const request = createRangeRequest({
    ...toRange(get, path),
    revision: get.revision ?? 0,
    limit: get.limit ?? 0,
    keysOnly: get.keysOnly ?? false,
    countOnly: get.countOnly ?? false,
  });
  return { case: "range", request };
}

function toPut(put: z.output<typeof putSchema>, path: string): RequestOp {
  const request = {
    key: requiredBytes(put, "key", path),
    // A value next to ignoreValue is passed on, so that the server rejects it as etcd does.
    value: put.ignoreValue ? (optionalBytes(put, "value", path) ?? EMPTY) : requiredBytes(put, "value", path),
    lease: toLeaseId(put.lease ?? "0"),
    prevKv: put.previous ?? false,
    ignoreValue: put.ignoreValue ?? false,
    ignoreLease: put.ignoreLease ?? false,
  };
  return { case: "put", request };
}

function toDelete(
  deletion: z.output<typeof deleteSchema>,
  path: string,
  { isConfirmed, confirmationHint, rejectsOpenEnd }: TxnDocumentOptions,
): RequestOp {
  const { key, rangeEnd } = toRange(deletion, path);
  const isUnconfirmed = !deletion.all && !isConfirmed;
  if (isEveryKey(key, rangeEnd) && isUnconfirmed) {
    const cause =
      requiredBytes(deletion, "key", path) === EMPTY ? "has an empty key" : "starts at the first key";
    throw new UsageError(`${path} ${cause} and would delete every key`, confirmationHint);
  }
  if (rejectsOpenEnd && isUnconfirmed && optionalBytes(deletion, "rangeEnd", path) === OPEN_END)
    throw new UsageError(
      `${path} has the range end "\\0" and would delete every key from its key on`,
      "if that is intended, use fromKey, or --from-key in a line of text",
    );
  return { case: "deleteRange", request: { key, rangeEnd, prevKv: deletion.previous ?? false } };
}

/** Returns the selected keys in etcd's notation, in which a range from the first key starts with a zero byte. */
function toRange(
  range: z.output<typeof rangeSchema>,
  path: string,
): { key: ByteString; rangeEnd: ByteString } {
  const { prefix, fromKey } = range;
  const key = requiredBytes(range, "key", path);
  const rangeEnd = optionalBytes(range, "rangeEnd", path);
  if ([prefix, fromKey, rangeEnd !== undefined].filter(Boolean).length > 1)
    throw new UsageError(
      `${path} has more than one of prefix, fromKey and rangeEnd`,
      "keep only one of them",
    );
  if (!prefix && !fromKey) return { key, rangeEnd: rangeEnd ?? EMPTY };
  if (key === EMPTY) return { key: OPEN_END, rangeEnd: OPEN_END };
  return { key, rangeEnd: prefix ? prefixEnd(key) : OPEN_END };
}

function toLeaseId(hex: string): bigint {
  return BigInt.asIntN(64, BigInt(`0x${hex.replace(/^0x/i, "")}`));
}

type BytesName = "key" | "value" | "rangeEnd";
type BytesFields = { readonly [Name in BytesName]?: string | number | undefined } & {
  readonly [Name in `${BytesName}B64`]?: string | undefined;
};

/** Returns the bytes of the field `name` or `nameB64`, or undefined if there is neither. */
function optionalBytes(fields: BytesFields, name: BytesName, path: string): ByteString | undefined {
  const plain = fields[name]?.toString();
  const encoded = fields[`${name}B64`];
  if (plain === undefined)
    return encoded === undefined ? undefined : fromBytes(Buffer.from(encoded, "base64"));
  if (encoded !== undefined)
    throw new UsageError(`both ${name} and ${name}B64 are given`, "remove one of them");
  // Encoding would replace a lone surrogate with U+FFFD, so that different keys could become equal.
  if (!plain.isWellFormed())
    throw new UsageError(
      `${path}.${name} is not valid Unicode`,
      `send arbitrary bytes in base64 as ${name}B64`,
    );
  return fromUtf8(plain);
}

function requiredBytes(fields: BytesFields, name: BytesName, path: string): ByteString {
  const bytes = optionalBytes(fields, name, path);
  if (bytes === undefined) throw new UsageError(`${path} has no ${name}`, `add ${name} or ${name}B64`);
  return bytes;
}
