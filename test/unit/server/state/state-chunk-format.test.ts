import assert from "node:assert/strict";
import * as fc from "fast-check";
import { fromBytes, toBytes } from "../../../../src/lib/bytes.ts";
import {
  decodeStateChunk,
  encodeStateChunk,
  type StateChunk,
} from "../../../../src/server/state/state-chunk.ts";
import { referenceCodec } from "../../codec/reference.ts";

const reference = referenceCodec("metastorepb.StateChunk");
const bytes = fc.uint8Array({ maxLength: 30 }).map(fromBytes);
const number = fc.maxSafeNat();
const revision = fc.oneof(fc.constant(-1), number);
const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
const uint64 = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
const urls = fc.array(fc.webUrl(), { maxLength: 2 });

function record<T>(model: { [K in keyof T]: fc.Arbitrary<T[K]> }): fc.Arbitrary<T> {
  return fc.record<T>(model, { noNullPrototype: true });
}

const chunks = record<StateChunk>({
  meta: fc.option(
    record({
      currentRevision: number,
      compactRevision: revision,
      finishedCompactRevision: revision,
      leaseTimeMs: number,
      alarms: fc.array(record({ memberId: uint64, alarm: fc.integer({ min: 0, max: 2 }) }), { maxLength: 3 }),
      members: fc.array(
        record({ id: uint64, name: fc.string(), peerUrls: urls, clientUrls: urls, isLearner: fc.boolean() }),
        { maxLength: 3 },
      ),
      removed: fc.array(uint64, { maxLength: 3 }),
      pendingVoters: fc.array(uint64, { maxLength: 3 }),
      clusterVersion: number,
      commitTimes: fc.uint8Array({ minLength: 1 }).map(fromBytes),
      quotas: record({
        rules: fc.array(
          record({ prefix: bytes, maxKeys: number, maxLiveBytes: number, maxHistoryBytes: number }),
          { maxLength: 3 },
        ),
      }),
      timeline: fc.record(
        {
          records: fc.array(
            fc.record(
              {
                id: fc.string(),
                reason: fc.string(),
                timeMs: fc.nat(),
                firstRevision: fc.maxSafeNat(),
                parentId: fc.string(),
                forkRevision: fc.maxSafeNat(),
              },
              { noNullPrototype: true },
            ),
            { maxLength: 3 },
          ),
          pending: fc.constant(undefined),
          fingerprint: fc.string(),
          secret: fc.string({ minLength: 1 }),
        },
        { noNullPrototype: true },
      ),
      writtenBytes: uint64.filter((value) => value > 0n),
      intactRevision: fc.integer({ min: 1 }),
      forgottenRevision: fc.integer({ min: 1 }),
      uncomparedRevision: number,
      erasureCount: number,
      keyErasures: fc.array(record({ pattern: bytes, revision: number, count: number }), { maxLength: 3 }),
      excluded: record({ prefixes: fc.array(bytes, { maxLength: 3 }) }),
      auth: bytes,
      appliedSequences: fc.array(
        record({
          proposer: uint64,
          incarnationId: number,
          last: number,
          missing: fc.array(number, { maxLength: 4 }),
        }),
        { maxLength: 3 },
      ),
    }),
    { nil: undefined },
  ),
  leases: fc.array(
    record({
      id: int64,
      ttlSeconds: number,
      deadlineMs: fc.option(fc.oneof(fc.constant(0), number), { nil: undefined }),
    }),
    { maxLength: 4 },
  ),
  records: fc.array(
    fc.record(
      {
        key: bytes,
        modRevision: number,
        sub: number,
        createRevision: number,
        version: number,
        value: bytes,
        lease: int64,
        tombstone: fc.boolean(),
        lastChange: record({ streak: number, timeMs: number, originHash: number, authorHash: number }),
        stamp: record({
          authorKind: number,
          author: bytes,
          timeMs: number,
          note: bytes,
          operation: bytes.filter(({ length }) => length > 0),
        }),
      },
      {
        requiredKeys: [
          "key",
          "modRevision",
          "sub",
          "createRevision",
          "version",
          "value",
          "lease",
          "tombstone",
        ],
        noNullPrototype: true,
      },
    ),
    { maxLength: 4 },
  ),
});

/** Returns the chunk as proto-loader represents it. */
function toWire({ meta, leases, records }: StateChunk): object {
  return {
    meta:
      meta === undefined
        ? null
        : {
            current_revision: String(meta.currentRevision),
            compact_revision: String(meta.compactRevision),
            finished_compact_revision: String(meta.finishedCompactRevision),
            lease_time_ms: String(meta.leaseTimeMs),
            alarms: meta.alarms.map(({ memberId, alarm }) => ({ memberID: String(memberId), alarm })),
            members: meta.members.map((member) => ({
              ID: String(member.id),
              name: member.name,
              peerURLs: member.peerUrls,
              clientURLs: member.clientUrls,
              isLearner: member.isLearner,
            })),
            removed: meta.removed.map(String),
            cluster_version: String(meta.clusterVersion),
            commit_times: Buffer.from(meta.commitTimes ?? "", "latin1"),
            quotas: {
              rules: meta.quotas?.rules.map((rule) => ({
                prefix: Buffer.from(rule.prefix, "latin1"),
                max_keys: String(rule.maxKeys),
                max_live_bytes: String(rule.maxLiveBytes),
                max_history_bytes: String(rule.maxHistoryBytes),
              })),
            },
            applied_sequences: meta.appliedSequences.map((session) => ({
              proposer: String(session.proposer),
              incarnation_id: String(session.incarnationId),
              last: String(session.last),
              missing: session.missing.map(String),
            })),
            timeline: {
              records: meta.timeline?.records.map((each) => ({
                id: each.id,
                reason: each.reason,
                time_ms: String(each.timeMs),
                first_revision: String(each.firstRevision),
                parent_id: each.parentId,
                fork_revision: String(each.forkRevision),
                secret: "",
              })),
              pending: null,
              fingerprint: meta.timeline?.fingerprint,
              secret: meta.timeline?.secret,
            },
            auth: toBytes(meta.auth),
            written_bytes: String(meta.writtenBytes),
            intact_revision: String(meta.intactRevision),
            forgotten_revision: String(meta.forgottenRevision),
            uncompared_revision: String(meta.uncomparedRevision),
            erasure_count: String(meta.erasureCount),
            key_erasures: meta.keyErasures.map(({ pattern, revision, count }) => ({
              pattern: Buffer.from(pattern, "latin1"),
              revision: String(revision),
              count: String(count),
            })),
            excluded: { prefixes: meta.excluded.prefixes.map((prefix) => Buffer.from(prefix, "latin1")) },
            pending_voters: meta.pendingVoters.map(String),
          },
    leases: leases.map((lease) => ({
      id: String(lease.id),
      ttl_seconds: String(lease.ttlSeconds),
      ...(lease.deadlineMs === undefined ? {} : { deadline_ms: String(lease.deadlineMs) }),
    })),
    records: records.map((each) => ({
      key: toBytes(each.key),
      mod_revision: String(each.modRevision),
      sub: String(each.sub),
      is_thinned: false,
      is_erased: false,
      last_change:
        each.lastChange === undefined
          ? null
          : {
              streak: String(each.lastChange.streak),
              time_ms: String(each.lastChange.timeMs),
              origin_hash: String(each.lastChange.originHash),
              author_hash: String(each.lastChange.authorHash),
            },
      create_revision: String(each.createRevision),
      version: String(each.version),
      value: toBytes(each.value),
      lease: String(each.lease),
      tombstone: each.tombstone,
      stamp:
        each.stamp === undefined
          ? null
          : {
              author_kind: String(each.stamp.authorKind),
              author: toBytes(each.stamp.author),
              time_ms: String(each.stamp.timeMs),
              note: toBytes(each.stamp.note),
              operation: Buffer.from(each.stamp.operation ?? "", "latin1"),
            },
    })),
  };
}

describe("Wire format of snapshot state chunks", () => {
  it("matches proto/metastore.proto and round-trips", async () => {
    await fc.assert(
      fc.property(chunks, (chunk) => {
        const encoded = encodeStateChunk(chunk);
        assert.deepEqual(reference.decode(encoded), toWire(chunk));
        assert.deepEqual(decodeStateChunk(encoded), chunk);
      }),
      { numRuns: 200 },
    );
  });
});
