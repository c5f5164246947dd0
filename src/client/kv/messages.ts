/** The conditions and operations of transactions. At run time, they are etcd's protobuf messages. */

declare const opaque: unique symbol;

/** A condition of a transaction. Create it with {@link compare}. Its content is not part of the API. */
export interface Compare {
  /** @hidden */
  readonly [opaque]: "condition";
}

/** An operation of a transaction. Create it with {@link op}. Its content is not part of the API. */
export interface RequestOp {
  /** @hidden */
  readonly [opaque]: "operation";
}
