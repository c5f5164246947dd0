import assert from "node:assert/strict";
import { encodePutRequest, encodeStampsRequest } from "../../../../src/codec/index.ts";
import { EMPTY, fromUtf8 } from "../../../../src/lib/bytes.ts";
import { grpcCode } from "../../../../src/lib/errors.ts";
import { limits } from "../../../../src/lib/limits.ts";
import { isAnonymous, originOf } from "../../../../src/server/api/origin.ts";
import type { CallContext } from "../../../../src/server/api/transport/transport.ts";
import { authChange } from "../../../../src/server/auth/index.ts";
import { putCost } from "../../../../src/server/mvcc/index.ts";
import {
  authorKind,
  decodeCommandEntry,
  encodeProposed,
  type Origin,
  type StateMachine,
} from "../../../../src/server/state/index.ts";
import type { VersionedRecord } from "../../../../src/server/storage/index.ts";
import { createState } from "../../../simulation/members/state-member.ts";
import { startTestNode, stub, type TestNode } from "../../../support/test-node.ts";
import { FakeApi, FakeContext } from "../api/fake-call.ts";

const origin: Origin = {
  authorKind: authorKind.address,
  author: fromUtf8("10.0.0.1"),
  note: fromUtf8("why"),
};
const callerOf = (user: string) => ({ user, checkedAt: 1 });
const putOf = (key: string) =>
  ({
    kind: "put",
    request: {
      key: fromUtf8(key),
      value: EMPTY,
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    },
  }) as const;
const stampOf = (state: StateMachine, key: string) =>
  (state.store.changeAt(fromUtf8(key), state.store.currentRevision) as VersionedRecord).stamp;

describe("The stamps that the state machine stores", () => {
  function stampingState(): StateMachine {
    const state = createState();
    state.apply({ kind: "commitTime", timeMs: 5_000 });
    return state;
  }

  it("begin with the first entry of a cluster, which has no time yet", () => {
    const state = createState();
    state.apply(putOf("a"), true, true, undefined, origin);
    assert.deepEqual(stampOf(state, "a"), { ...origin, timeMs: 0 });
  });

  it("are missing for a command without a caller and an origin", () => {
    const state = stampingState();
    state.apply(putOf("a"), true, true, undefined, origin);
    state.apply(putOf("b"));
    assert.equal(stampOf(state, "b"), undefined);
  });

  it("name the caller in preference to the origin's author, and truncate a long name", () => {
    const state = stampingState();
    state.apply(putOf("a"), true, true, callerOf("x".repeat(limits.authorBytesMax + 1)), origin);
    const author = "x".repeat(limits.authorBytesMax);
    assert.deepEqual(stampOf(state, "a"), {
      authorKind: authorKind.user,
      author,
      timeMs: 5_000,
      note: "why",
    });
  });

  it("do not authorize a write if authentication is enabled between its proposal and its application", () => {
    const state = stampingState();
    for (const change of [
      authChange("userAdd", { name: "root" }),
      authChange("roleAdd", { role: "root" }),
      authChange("userGrantRole", { name: "root", role: "root" }),
      authChange("enable", { tokenKey: fromUtf8("key") }),
    ])
      state.apply({ kind: "auth", change });
    for (const kind of Object.values(authorKind)) {
      const claim = { ...origin, authorKind: kind, author: fromUtf8("root") };
      assert.throws(() => state.apply(putOf("a"), true, true, undefined, claim), { code: "userEmpty" });
    }
  });

  it("share one object per author and second if users write in turn, also after a snapshot", async () => {
    const state = stampingState();
    const keys = ["ada 1", "bob 1", "ada 2", "bob 2", "ada 3"];
    for (const key of keys) {
      if (key === "ada 3") state.apply({ kind: "commitTime", timeMs: 6_000 });
      state.apply(putOf(key), true, true, callerOf(key.slice(0, 3)));
    }
    const [snapshot, restored] = [state.openSnapshot(), createState()];
    const restore = restored.beginRestore();
    for await (const chunk of snapshot.chunks) await restore.load(chunk);
    await restore.prepare();
    restore.finish();
    snapshot.close();
    for (const each of [state, restored]) {
      const stamps = keys.map((key) => stampOf(each, key)!);
      assert.deepEqual(
        stamps.map(({ author, timeMs }) => `${author} ${timeMs}`),
        ["ada 5000", "bob 5000", "ada 5000", "bob 5000", "ada 6000"],
      );
      assert.equal(new Set(stamps).size, 3);
    }
  });

  it("count against the quota with the size of their notes", () => {
    const [plain, noted] = [stampingState(), stampingState()];
    plain.apply(putOf("a"));
    noted.apply(putOf("a"), true, true, undefined, origin);
    assert.equal(noted.sizeBytes - plain.sizeBytes, origin.note.length);
  });

  it("count against the quota with the size of their operations", () => {
    const [plain, grouped] = [stampingState(), stampingState()];
    const operation = fromUtf8("1-k3j9x2ab7q");
    plain.apply(putOf("a"), true, true, undefined, origin);
    grouped.apply(putOf("a"), true, true, undefined, { ...origin, operation });
    assert.equal(grouped.sizeBytes - plain.sizeBytes, operation.length);
  });

  it("cannot come from a log entry whose origin exceeds the limits", () => {
    const decoded = (change: Partial<Origin>) =>
      decodeCommandEntry(
        encodeProposed({
          id: { proposer: 1n, incarnationId: 1, sequence: 1 },
          command: putOf("a"),
          origin: { ...origin, ...change },
        }),
      );
    assert.deepEqual(decoded({})?.origin, origin);
    assert.equal(decoded({ operation: fromUtf8("1".repeat(201)) }), undefined);
    assert.equal(decoded({ authorKind: authorKind.server + 1 }), undefined);
    assert.equal(decoded({ author: fromUtf8("x".repeat(limits.authorBytesMax + 1)) }), undefined);
    assert.equal(decoded({ note: fromUtf8("x".repeat(limits.noteBytesMax + 1)) }), undefined);
  });
});

describe("The origin of a client's write", () => {
  let node: TestNode;
  const callWith = (values: Partial<CallContext>) => Object.assign(new FakeContext(), values);
  const notedCall = () => callWith({ metadata: new Map([["metastore-note", "why"]]) });

  async function put(call: CallContext): Promise<void> {
    const method = new FakeApi(node).methods.get("/etcdserverpb.KV/Put");
    assert.ok(method?.kind === "unary");
    await method.handle(encodePutRequest(putOf("a").request), call);
  }

  beforeEach(async () => {
    node = await startTestNode();
  });

  afterEach(() => node.watchHub.close());

  it("names the verified certificate, or else the address without its port", () => {
    const authorOf = (values: Parameters<typeof callWith>[0]) => {
      const { authorKind: kind, author } = originOf(callWith(values), undefined, { isComplete: true })!;
      return [kind, author];
    };
    assert.deepEqual(authorOf({ commonName: "zoë" }), [authorKind.certificate, fromUtf8("zoë")]);
    assert.deepEqual(authorOf({ peer: "10.0.0.1:4711" }), [authorKind.address, "10.0.0.1"]);
    assert.deepEqual(authorOf({ peer: "fd00::1:4711" }), [authorKind.address, "fd00::1"]);
  });

  it("ignores an unverified name, even an invalid one, if the client has a user or a certificate", () => {
    for (const name of ["root", "%ff"]) {
      const metadata = new Map([["metastore-author", name]]);
      assert.equal(originOf(callWith({ metadata }), callerOf("ada"), { isComplete: true }), undefined);
      assert.equal(
        originOf(callWith({ metadata, commonName: "ada" }), undefined, { isComplete: true })?.author,
        "ada",
      );
    }
  });

  it("does not count a client with a certificate as anonymous", () => {
    assert.equal(isAnonymous(callWith({}), { isEnabled: false }), true);
    assert.equal(isAnonymous(callWith({ commonName: "ada" }), { isEnabled: false }), false);
  });

  it("adds nothing to the log entry of an authenticated user without a note", () => {
    assert.equal(originOf(callWith({}), callerOf("ada"), { isComplete: true }), undefined);
  });

  it("enters the log", async () => {
    const notes: unknown[] = [];
    const propose = node.raft.propose.bind(node.raft);
    stub(node.raft, {
      propose: (data) => {
        const proposed = decodeCommandEntry(data)!;
        if (proposed.command.kind === "put") notes.push(proposed.origin?.note);
        return propose(data);
      },
    });
    await put(notedCall());
    assert.deepEqual(notes, ["why"]);
  });

  it("counts with its note in the check of the quota", async () => {
    const { request } = putOf("a");
    stub(node, { fitsQuota: (bytes) => bytes <= putCost(request) });
    await put(callWith({}));
    await assert.rejects(put(notedCall()), { code: "noSpace" });
  });

  it("can be read back for a limited number of versions, if the client's memory account has room", async () => {
    const method = new FakeApi(node).methods.get("/metastorepb.History/Stamps");
    assert.ok(method?.kind === "unary");
    const ask = async (count: number, revision: number, call = callWith({})) =>
      await method.handle(encodeStampsRequest({ versions: Array(count).fill({ key: "a", revision }) }), call);
    await assert.rejects(ask(limits.stampsPerRequestMax + 1, 1), { grpc: grpcCode.invalidArgument });
    const full = callWith({ tryHoldRequest: () => false });
    await assert.rejects(ask(1, 1, full), { code: "tooManyRequests" });
    await ask(1, node.kv.currentRevision);
    assert.equal(node.barriers, 0);
    await ask(1, node.kv.currentRevision + 1);
    assert.equal(node.barriers, 1);
  });
});
