/** Lets the undo engine reach a cluster through the client, with MetaStore and with etcd. */

import { type AuthRecords, toAuthHistory } from "../../codec/index.ts";
import type { StoredChange } from "../../history/change-files/index.ts";
import { toChanges, toVersion } from "../../history/change-files/to-change.ts";
import type {
  Change,
  ClusterPoint,
  Committed,
  ConditionalWrite,
  Failure,
  FailureKind,
  KeyCondition,
  UndoStore,
  Version,
  WriteLabel,
} from "../../history/index.ts";
import type { AuthSetList } from "../../lib/api/auth-sets.ts";
import type { ChangePage, ChangeQuery, Interval } from "../../lib/api/change-query.ts";
import { type JsonStamp, toJsonStamp } from "../../lib/api/stamp.ts";
import { type ByteString, toBytes } from "../../lib/bytes.ts";
import { hexId } from "../../lib/text/format.ts";
import { authSetsOfOperations } from "../../undo/index.ts";
import { type CompactedError, isUnimplemented, MetaStoreError } from "../errors.ts";
import type { Stamp } from "../history-api/stamps.ts";
import { prefix } from "../kv/key.ts";
import type { Header } from "../kv/key-value.ts";
import type { KvClient } from "../kv/kv.ts";
import type { TxnResult } from "../kv/results.ts";
import type { LeaseClient } from "../lease/lease.ts";
import type { CallOptions } from "../options.ts";
import { foundIn, leaseIdOf, readKeys, toCompare, toRead, toWrite } from "./plan-requests.ts";

/** @internal The calls of a namespace that the store makes. `Namespace` itself imports this module. */
export interface StoreCalls {
  readonly kv: KvClient;
  changePages(query: ChangeQuery, options: CallOptions): AsyncIterable<ChangePage<StoredChange>>;
  readableRanges(options: CallOptions): Promise<readonly Interval[]>;
  authRecords(options: CallOptions): Promise<AuthRecords>;
  revisionAt(time: Date, options: CallOptions): Promise<number>;
  stamps(versions: { key: Buffer; revision: number }[], options: CallOptions): Promise<(Stamp | undefined)[]>;
}

const failureKinds: Partial<Record<string, FailureKind>> = {
  tooManyOps: "tooMany",
  responseTooLarge: "tooMany",
  requestTooLarge: "tooLarge",
  leaseNotFound: "leaseEnded",
  noSpace: "quota",
  quotaExceeded: "quota",
  compacted: "compacted",
  PERMISSION_DENIED: "forbidden",
  FAILED_PRECONDITION: "ambiguousTime",
};

/** @internal */
export class ClientStore implements UndoStore {
  readonly failureOf = failureOf;
  /** Called with each transaction as it is sent. */
  onSend: ((writes: readonly ConditionalWrite[], result: Promise<TxnResult>) => void) | undefined;
  readonly #keys: StoreCalls;
  readonly #leases: LeaseClient;
  readonly #options: CallOptions;
  #readable: readonly Interval[] | undefined;

  constructor(keys: StoreCalls, leases: LeaseClient, options: CallOptions = {}) {
    this.#keys = keys;
    this.#leases = leases;
    this.#options = options;
  }

  async now(key: ByteString): Promise<ClusterPoint> {
    return pointOf((await this.#keys.kv.range(toBytes(key), { ...this.#options, countOnly: true })).header);
  }

  async readableRanges(): Promise<readonly Interval[]> {
    this.#readable ??= await this.#keys.readableRanges(this.#options);
    return this.#readable;
  }

  revisionAt(timeMs: number): Promise<number | undefined> {
    return this.#keys
      .revisionAt(new Date(Math.max(timeMs, 1)), this.#options)
      .catch((error: CompactedError) => {
        if (!error.isForTime) throw error;
        return undefined;
      });
  }

  async *changePages(query: ChangeQuery): AsyncGenerator<ChangePage<Change>, void> {
    for await (const page of this.#keys.changePages(query, this.#options))
      yield { ...page, changes: toChanges(page.changes, query) };
  }

  async get(keys: readonly ByteString[], revision = 0): Promise<(Version | undefined)[]> {
    return (await readKeys(this.#keys.kv, keys, revision, this.#options)).map((kv) => toVersion(kv?.message));
  }

  async listKeys(start: ByteString): Promise<ByteString[]> {
    const { kvs } = await this.#keys.kv.range(prefix(toBytes(start)), { ...this.#options, keysOnly: true });
    return kvs.map(({ message }) => message.key);
  }

  async isAlive(lease: string): Promise<boolean> {
    return (await this.#leases.timeToLive(leaseIdOf(lease), this.#options)) !== undefined;
  }

  async stampOf(key: ByteString, revision: number): Promise<JsonStamp | undefined> {
    const [stamp] = await this.#keys.stamps([{ key: toBytes(key), revision }], this.#options);
    return stamp && toJsonStamp(stamp);
  }

  async authChanges(operations: readonly string[]): Promise<AuthSetList | undefined> {
    try {
      return authSetsOfOperations(toAuthHistory(await this.#keys.authRecords(this.#options)), operations);
    } catch (error) {
      if (isUnimplemented(error)) return undefined;
      throw error;
    }
  }

  async commit(
    writes: readonly ConditionalWrite[],
    { note, operation = "" }: WriteLabel,
    guard?: KeyCondition,
  ): Promise<Committed> {
    const conditions = guard ? [...writes, guard] : writes;
    const request = {
      // Only a put attaches a lease, so this condition also excludes a lease that is newer than the plan.
      compare: conditions.map(toCompare),
      success: writes.map(toWrite),
      failure: conditions.map(({ key }) => toRead(key, { keysOnly: true })),
    };
    const sent = this.#keys.kv.commit(request, { ...this.#options, note, operation });
    this.onSend?.(writes, sent);
    const result = await sent;
    const foundRevisions = result.succeeded
      ? undefined
      : foundIn(result).map((found) => found?.revision ?? 0);
    return { point: pointOf(result.header), foundRevisions };
  }
}

/** @internal Returns the point in the history of a cluster at which a response was made. */
export function pointOf({ clusterId, timelineId, revision }: Header): ClusterPoint {
  return { clusterId: hexId(clusterId), timelineId, revision };
}

/** @internal */
export function failureOf(error: unknown): Failure {
  if (!(error instanceof MetaStoreError)) return { kind: "other", isUnknown: false };
  const { etcdCode = "", reason, code, retryable, outcome } = error;
  const isTemporary = retryable || code === "UNAVAILABLE" || code === "DEADLINE_EXCEEDED";
  const known = failureKinds[reason === "requestTooLarge" ? reason : etcdCode];
  return {
    kind: known ?? (isTemporary ? "temporary" : (failureKinds[code] ?? "other")),
    isUnknown: outcome === "unknown",
  };
}
