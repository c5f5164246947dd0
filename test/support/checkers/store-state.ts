/** A sequential reference model of etcd's key-value store, leases and compaction. */

import type {
  Compare,
  EventSeen,
  KeyValueSeen,
  ModelRequest,
  ModelResponse,
  WriteOrRead,
} from "./history.ts";

/** The state of the model. It is immutable: each write returns a new state. */
export interface StoreState {
  /** The current revision, which is 1 for an empty store. */
  readonly revision: number;
  /** The compaction revision, or -1 if the store was never compacted. */
  readonly compactRevision: number;
  readonly keys: ReadonlyMap<string, KeyValueSeen>;
  /** The existing leases. If undefined, leases are not tracked and every lease is assumed to exist. */
  readonly leases: ReadonlySet<string> | undefined;
}

export const emptyStore: StoreState = {
  revision: 1,
  compactRevision: -1,
  keys: new Map(),
  leases: new Set(),
};

export const errorText = {
  compacted: "etcdserver: mvcc: required revision has been compacted",
  futureRevision: "etcdserver: mvcc: required revision is a future revision",
  leaseNotFound: "etcdserver: requested lease not found",
  leaseExists: "etcdserver: lease already exists",
} as const;

export interface Outcome {
  readonly state: StoreState;
  readonly response: ModelResponse;
  /** The changes that the request made, in order. They all have the same revision. */
  readonly events: readonly EventSeen[];
}

type TxnResult = Extract<ModelResponse, { kind: "txn" }>["results"][number];

/**
 * Applies a request to the model. A range at an old revision returns no keys, because the state has no
 * history; test/support/checkers/serializable-check.ts checks those keys.
 */
export function applyRequest(state: StoreState, request: ModelRequest): Outcome {
  switch (request.kind) {
    case "range":
      return read(state, request);
    case "txn":
      return applyTxn(state, request);
    case "leaseGrant": {
      if (state.leases === undefined) return done(state, []);
      if (state.leases.has(request.lease)) return rejected(state, errorText.leaseExists);
      return done({ ...state, leases: new Set(state.leases).add(request.lease) }, []);
    }
    case "leaseRevoke":
      return revoke(state, request.lease);
    case "compaction":
      if (request.revision <= state.compactRevision) return rejected(state, errorText.compacted);
      if (request.revision > state.revision) return rejected(state, errorText.futureRevision);
      return done({ ...state, compactRevision: request.revision }, []);
  }
}

/** Returns the key-value pairs in a range given in etcd's notation, sorted by key. */
export function keysInRange(
  keys: ReadonlyMap<string, KeyValueSeen>,
  key: string,
  rangeEnd: string,
): KeyValueSeen[] {
  if (rangeEnd === "") {
    const found = keys.get(key);
    return found === undefined ? [] : [found];
  }
  return [...keys.values()]
    .filter((kv) => isInRange(kv.key, key, rangeEnd))
    .sort((left, right) => (left.key < right.key ? -1 : 1));
}

export function isInRange(key: string, start: string, rangeEnd: string): boolean {
  if (rangeEnd === "") return key === start;
  return key >= start && (rangeEnd === "\0" || key < rangeEnd);
}

/** Returns the state after the events of one revision. The set of leases is unchanged. */
export function applyEvents(state: StoreState, events: readonly EventSeen[]): StoreState {
  const keys = new Map(state.keys);
  for (const { type, kv } of events) {
    if (type === "put") keys.set(kv.key, kv);
    else keys.delete(kv.key);
  }
  return { ...state, keys, revision: state.revision + 1 };
}

function read(state: StoreState, request: Extract<ModelRequest, { kind: "range" }>): Outcome {
  const { key, rangeEnd, revision } = request;
  if (revision > state.revision) return rejected(state, errorText.futureRevision);
  if (revision > 0 && revision < state.compactRevision) return rejected(state, errorText.compacted);
  const kvs = revision > 0 ? [] : keysInRange(state.keys, key, rangeEnd);
  return { state, response: { kind: "range", revision: state.revision, kvs }, events: [] };
}

function applyTxn(state: StoreState, request: Extract<ModelRequest, { kind: "txn" }>): Outcome {
  const succeeded = request.compares.every((compare) => holds(state, compare));
  const operations = succeeded ? request.success : request.failure;
  const { leases } = state;
  for (const operation of operations) {
    if (operation.kind !== "put" || operation.lease === "" || leases === undefined) continue;
    if (!leases.has(operation.lease)) return rejected(state, errorText.leaseNotFound);
  }
  const transaction = new Transaction(state);
  const results = operations.map((operation) => transaction.run(operation));
  const after = transaction.end();
  const response: ModelResponse = { kind: "txn", revision: after.revision, succeeded, results };
  return { state: after, response, events: transaction.events };
}

class Transaction {
  readonly events: EventSeen[] = [];
  readonly #state: StoreState;
  #keys: Map<string, KeyValueSeen> | undefined;

  constructor(state: StoreState) {
    this.#state = state;
  }

  run(operation: WriteOrRead): TxnResult {
    switch (operation.kind) {
      case "put":
        this.#put(operation);
        return { kind: "put" };
      case "delete": {
        const found = keysInRange(this.#current(), operation.key, operation.rangeEnd);
        for (const kv of found) this.#delete(kv);
        return { kind: "delete", deleted: found.length };
      }
      case "range":
        return { kind: "range", kvs: keysInRange(this.#current(), operation.key, operation.rangeEnd) };
    }
  }

  #put({ key, value, lease }: Extract<WriteOrRead, { kind: "put" }>): void {
    const prev = this.#current().get(key);
    const modRevision = this.#state.revision + 1;
    const createRevision = prev?.createRevision ?? modRevision;
    const kv = { key, value, createRevision, modRevision, version: (prev?.version ?? 0) + 1, lease };
    this.#writable().set(key, kv);
    this.events.push({ type: "put", kv, prev });
  }

  #delete(prev: KeyValueSeen): void {
    this.#writable().delete(prev.key);
    this.events.push({ type: "delete", kv: deletedKey(prev.key, this.#state.revision + 1), prev });
  }

  end(): StoreState {
    if (this.#keys === undefined) return this.#state;
    return { ...this.#state, keys: this.#keys, revision: this.#state.revision + 1 };
  }

  #current(): ReadonlyMap<string, KeyValueSeen> {
    return this.#keys ?? this.#state.keys;
  }

  #writable(): Map<string, KeyValueSeen> {
    this.#keys ??= new Map(this.#state.keys);
    return this.#keys;
  }
}

/** Returns the key-value pair that a delete event carries. */
export function deletedKey(key: string, modRevision: number): KeyValueSeen {
  return { key, value: "", createRevision: 0, modRevision, version: 0, lease: "" };
}

function revoke(state: StoreState, lease: string): Outcome {
  if (state.leases !== undefined && !state.leases.has(lease)) return rejected(state, errorText.leaseNotFound);
  const leases = state.leases === undefined ? undefined : new Set(state.leases);
  leases?.delete(lease);
  const attached = [...state.keys.values()]
    .filter((kv) => kv.lease === lease)
    .sort((left, right) => (left.key < right.key ? -1 : 1));
  const transaction = new Transaction({ ...state, leases });
  for (const kv of attached) transaction.run({ kind: "delete", key: kv.key, rangeEnd: "" });
  return done(transaction.end(), transaction.events);
}

function holds(state: StoreState, compare: Compare): boolean {
  const kv = state.keys.get(compare.key);
  switch (compare.target) {
    case "modRevision":
      return (kv?.modRevision ?? 0) === compare.equals;
    case "version":
      return (kv?.version ?? 0) === compare.equals;
    case "value":
      return kv !== undefined && kv.value === compare.equals;
  }
}

function done(state: StoreState, events: readonly EventSeen[]): Outcome {
  return { state, response: { kind: "done", revision: state.revision }, events };
}

function rejected(state: StoreState, error: string): Outcome {
  return { state, response: { kind: "rejected", error }, events: [] };
}

export function isSameKeyValue(left: KeyValueSeen, right: KeyValueSeen): boolean {
  return (
    left.key === right.key &&
    left.value === right.value &&
    left.createRevision === right.createRevision &&
    left.modRevision === right.modRevision &&
    left.version === right.version &&
    left.lease === right.lease
  );
}

export function isSameList(left: readonly KeyValueSeen[], right: readonly KeyValueSeen[]): boolean {
  return left.length === right.length && left.every((kv, i) => isSameKeyValue(kv, right[i]!));
}

/** Compares events, ignoring `prev`, which not every watch requests. */
export function isSameEvents(left: readonly EventSeen[], right: readonly EventSeen[]): boolean {
  return (
    left.length === right.length &&
    left.every((event, i) => event.type === right[i]!.type && isSameKeyValue(event.kv, right[i]!.kv))
  );
}

export function isSameResponse(left: ModelResponse, right: ModelResponse): boolean {
  if (left.kind === "rejected") return right.kind === "rejected" && left.error === right.error;
  if (right.kind === "rejected" || left.revision !== right.revision) return false;
  if (left.kind === "done") return right.kind === "done";
  if (left.kind === "range") return right.kind === "range" && isSameList(left.kvs, right.kvs);
  if (right.kind !== "txn" || left.succeeded !== right.succeeded) return false;
  return (
    left.results.length === right.results.length &&
    left.results.every((result, i) => isSameResult(result, right.results[i]!))
  );
}

function isSameResult(left: TxnResult, right: TxnResult): boolean {
  if (left.kind === "range") return right.kind === "range" && isSameList(left.kvs, right.kvs);
  if (left.kind === "delete") return right.kind === "delete" && left.deleted === right.deleted;
  return right.kind === "put";
}
