import assert from "node:assert/strict";
import * as fc from "fast-check";
import type { Permission } from "../../../../src/codec/index.ts";
import { type AuthChangeKind, authChangeKinds } from "../../../../src/codec/index.ts";
import type { ByteString } from "../../../../src/lib/bytes.ts";
import { DecodeError } from "../../../../src/lib/errors.ts";
import type { Caller } from "../../../../src/server/auth/index.ts";
import { authChange } from "../../../../src/server/auth/index.ts";
import {
  type Command,
  type CommandId,
  decodeCommand,
  encodeCommand,
  encodeProposed,
  hasCommandKind,
  sequenceReader,
} from "../../../../src/server/state/index.ts";
import { arbitraryMessage, toWire } from "../../codec/message-model.ts";
import { referenceCodec, type WireObject } from "../../codec/reference.ts";

/**
 * The commands that wrap an etcd request: the kind, the field of metastorepb.ProposedCommand, and the message type.
 */
const requests = [
  ["put", "put", "etcdserverpb.PutRequest"],
  ["deleteRange", "delete_range", "etcdserverpb.DeleteRangeRequest"],
  ["txn", "txn", "etcdserverpb.TxnRequest"],
  ["compaction", "compaction", "etcdserverpb.CompactionRequest"],
  ["leaseRevoke", "lease_revoke", "etcdserverpb.LeaseRevokeRequest"],
  ["alarm", "alarm", "etcdserverpb.AlarmRequest"],
] as const;

const int64 = fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n });
const uint64 = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
const milliseconds = fc.maxSafeNat();

/** A command and its oneof field as proto-loader represents it. */
interface Sample {
  readonly command: Command;
  readonly wire: WireObject;
}

const ownCommands: fc.Arbitrary<Sample>[] = [
  fc.tuple(int64, fc.maxSafeNat(), milliseconds).map(([id, ttl, leaseTimeMs]) => ({
    command: { kind: "leaseGrant", id, ttl, leaseTimeMs },
    wire: { lease_grant: { id: String(id), ttl: String(ttl), lease_time_ms: String(leaseTimeMs) } },
  })),
  fc
    .tuple(
      milliseconds,
      fc.array(fc.record({ id: int64, deadlineMs: milliseconds }, { noNullPrototype: true })),
    )
    .map(([leaseTimeMs, fixed]) => ({
      command: { kind: "leaseTick", leaseTimeMs, fixed },
      wire: {
        lease_tick: {
          lease_time_ms: String(leaseTimeMs),
          fixed: fixed.map((lease) => ({ id: String(lease.id), deadline_ms: String(lease.deadlineMs) })),
        },
      },
    })),
  fc.array(int64).map((ids) => ({
    command: { kind: "leaseFloat", ids },
    wire: { lease_float: { ids: ids.map(String) } },
  })),
  fc
    .tuple(uint64, fc.string({ unit: "binary" }), fc.array(fc.webUrl(), { maxLength: 3 }))
    .map(([memberId, name, clientUrls]) => ({
      command: { kind: "memberAttributes", memberId, name, clientUrls },
      wire: { member_attributes: { member_id: String(memberId), name, client_urls: clientUrls } },
    })),
  milliseconds.map((timeMs) => ({
    command: { kind: "commitTime", timeMs },
    wire: { commit_time: { time_ms: String(timeMs) } },
  })),
  fc.maxSafeNat().map((revision) => ({
    command: {
      kind: "beginTimeline",
      record: {
        id: "b",
        reason: "restore",
        timeMs: 5,
        firstRevision: revision,
        parentId: "a",
        forkRevision: 3,
        secret: "s",
      },
    },
    wire: {
      begin_timeline: {
        id: "b",
        reason: "restore",
        time_ms: "5",
        first_revision: String(revision),
        parent_id: "a",
        fork_revision: "3",
        secret: "s",
      },
    },
  })),
  fc.nat().map((version) => ({
    command: { kind: "clusterVersion", version },
    wire: { cluster_version: { version: String(version) } },
  })),
  fc
    .tuple(
      fc.integer({ min: 1, max: authChangeKinds.length }),
      fc.string({ unit: "binary" }),
      fc.string(),
      fc.boolean(),
      fc.option(arbitraryMessage("authpb.Permission"), { nil: undefined }),
    )
    .map(([kind, name, role, hasNoPassword, permission]) => ({
      command: {
        kind: "auth",
        change: authChange(authChangeKinds[kind - 1] as AuthChangeKind, {
          name,
          role,
          hasNoPassword,
          passwordHash: "$2b$",
          tokenKey: "\xff\0" as ByteString,
          permission: permission as unknown as Permission | undefined,
        }),
      },
      wire: {
        auth: {
          kind: String(kind),
          name,
          role,
          password_hash: "$2b$",
          has_no_password: hasNoPassword,
          permission: permission === undefined ? null : toWire("authpb.Permission", permission, false),
          token_key: Buffer.from([0xff, 0]),
          revoked_token: null,
        },
      },
    })),
];

const requestCommands = requests.map(([kind, field, message]) =>
  arbitraryMessage(message).map(
    (request): Sample => ({
      command: { kind, request } as unknown as Command,
      wire: { [field]: toWire(message, request, false) },
    }),
  ),
);

const samples = fc.oneof(...ownCommands, ...requestCommands);
const ids: fc.Arbitrary<CommandId> = fc.record(
  { proposer: uint64, incarnationId: fc.maxSafeNat(), sequence: fc.maxSafeNat() },
  { noNullPrototype: true },
);
const callers: fc.Arbitrary<Caller | undefined> = fc.option(
  fc.record({ user: fc.string(), checkedAt: fc.maxSafeNat() }, { noNullPrototype: true }),
  { nil: undefined },
);
const bounds = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
const reference = referenceCodec("metastorepb.ProposedCommand");

function callerOnWire(caller: Caller | undefined): WireObject | null {
  return caller === undefined ? null : { user: caller.user, checked_at: String(caller.checkedAt) };
}

describe("The codec for commands in the Raft log", () => {
  it("round-trips every command with its id and caller", async () => {
    await fc.assert(
      fc.property(ids, samples, callers, (id, { command }, caller) => {
        const proposed = caller === undefined ? { id, command } : { id, command, caller };
        assert.deepEqual(decodeCommand(encodeProposed(proposed)), proposed);
      }),
      { numRuns: 300 },
    );
  });

  it("encodes commands as proto/metastore.proto defines them", async () => {
    await fc.assert(
      fc.property(ids, samples, callers, bounds, (id, { command, wire }, caller, writtenBytesMax) => {
        assert.deepEqual(reference.decode(encodeProposed({ id, command, caller, writtenBytesMax })), {
          caller: callerOnWire(caller),
          origin: null,
          written_bytes_max: String(writtenBytesMax),
          proposer: String(id.proposer),
          incarnation_id: String(id.incarnationId),
          sequence: String(id.sequence),
          ...wire,
        });
      }),
      { numRuns: 300 },
    );
  });

  it("decodes commands from a reference protobuf encoder", async () => {
    await fc.assert(
      fc.property(ids, samples, (id, { command, wire }) => {
        const bytes = reference.encode({
          proposer: String(id.proposer),
          incarnation_id: String(id.incarnationId),
          sequence: String(id.sequence),
          ...wire,
        });
        assert.deepEqual(decodeCommand(bytes), { id, command });
      }),
      { numRuns: 300 },
    );
  });

  it("decodes a list of lease ids that does not use protobuf's packed encoding", () => {
    const { command } = decodeCommand(Buffer.from("5a0408010802", "hex"));
    assert.deepEqual(command, { kind: "leaseFloat", ids: [1n, 2n] });
  });

  it("extracts a command's sequence number only if the command was proposed by the expected server process", async () => {
    const incarnations = fc.record(
      { proposer: uint64, incarnationId: fc.nat(0xffff_ffff) },
      { noNullPrototype: true },
    );
    const sequences = fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER });
    const command: Command = { kind: "leaseRevoke", request: { id: 5n } };
    await fc.assert(
      fc.property(incarnations, incarnations, sequences, (ours, theirs, sequence) => {
        const sequenceOf = sequenceReader(ours);
        assert.equal(sequenceOf(encodeCommand({ ...ours, sequence }, command)), sequence);
        if (ours.proposer === theirs.proposer && ours.incarnationId === theirs.incarnationId) return;
        assert.equal(sequenceOf(encodeCommand({ ...theirs, sequence }, command)), 0);
      }),
    );
    const sequenceOf = sequenceReader({ proposer: 1n, incarnationId: 2 });
    const whole = encodeCommand({ proposer: 1n, incarnationId: 2, sequence: 300 }, command);
    for (const length of [0, 1, 5, 6]) assert.equal(sequenceOf(whole.subarray(0, length)), 0);
    assert.equal(sequenceOf(whole.subarray(0, 7)), 300);
  });

  it("recognizes a command that publishes a member's name and client URLs without fully decoding it", async () => {
    await fc.assert(
      fc.property(ids, samples, (id, { command }) => {
        assert.equal(
          hasCommandKind(encodeCommand(id, command), "memberAttributes"),
          command.kind === "memberAttributes",
        );
      }),
    );
    for (const bytes of ["", "08", "0880", "0801"])
      assert.equal(hasCommandKind(Buffer.from(bytes, "hex"), "memberAttributes"), false);
  });

  it("rejects a command without a kind", () => {
    assert.throws(() => decodeCommand(Buffer.from("080110021803", "hex")), /not of any known kind/);
    assert.throws(() => decodeCommand(Buffer.alloc(0)), DecodeError);
  });

  it("rejects unknown fields instead of skipping them", () => {
    const put = encodeCommand(
      { proposer: 1n, incarnationId: 2, sequence: 3 },
      { kind: "leaseFloat", ids: [1n] },
    );
    assert.throws(() => decodeCommand(Buffer.concat([put, Buffer.from("7001", "hex")])), /newer version/);
    for (const inner of ["42022001", "52021801", "5a021801", "520412021801", "6a022001"]) {
      assert.throws(() => decodeCommand(Buffer.from(inner, "hex")), /newer version/, inner);
    }
  });

  it("throws only DecodeError for corrupt or truncated commands", async () => {
    await fc.assert(
      fc.property(ids, samples, fc.nat(), fc.integer({ min: 0, max: 255 }), (id, { command }, at, byte) => {
        const bytes = Buffer.from(encodeCommand(id, command));
        if (bytes.length > 0) bytes[at % bytes.length] = byte;
        for (const corrupt of [bytes, bytes.subarray(0, at % (bytes.length + 1))]) {
          try {
            decodeCommand(corrupt);
          } catch (error) {
            if (!(error instanceof DecodeError)) throw error;
          }
        }
      }),
      { numRuns: 500 },
    );
  });
});
