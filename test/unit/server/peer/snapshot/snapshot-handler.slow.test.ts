import assert from "node:assert/strict";
import { DecodeError } from "../../../../../src/lib/errors.ts";
import { crc32 } from "../../../../../src/lib/hash/crc32.ts";
import { encodeSnapshotRecord, FRAME_HEADER_BYTES } from "../../../../../src/server/peer/stream/frame.ts";
import { messageType } from "../../../../../src/server/raft/index.ts";
import { createDigest } from "../../../../../src/server/util/sha256.ts";
import { settleIo, until } from "../../../../support/harness/polling.ts";
import {
  memberHeaders,
  message,
  PeerFixture,
  type RawConnection,
  rawConnection,
  snapshotMessage,
  type TestMember,
} from "../peer-fixture.ts";

const head = encodeSnapshotRecord({ kind: "message", message: snapshotMessage(2n, 1n) });
const chunkOf = (text: string): Buffer => encodeSnapshotRecord({ kind: "chunk", chunk: Buffer.from(text) });

/**
 * Returns the end record for a snapshot from member 2 to member 1 with these chunks. `changes` overrides its
 * fields.
 */
function endOf(
  texts: readonly string[],
  changes: Partial<{ chunks: number; bytes: number; sha256: Buffer }> = {},
): Buffer {
  const digest = createDigest();
  digest.update(head.subarray(FRAME_HEADER_BYTES));
  for (const text of texts) digest.update(Buffer.from(text));
  const end = {
    chunks: texts.length,
    bytes: texts.join("").length,
    sha256: digest.finish(),
    ...changes,
  };
  return encodeSnapshotRecord({ kind: "end", end });
}

describe("The HTTP endpoint that receives Raft snapshots from peers", () => {
  const fixture = new PeerFixture();
  afterEach(() => fixture.close());

  async function listener(limits: Record<string, number> = {}): Promise<TestMember> {
    const member = await fixture.member(1n, { limits });
    member.network.setPeers([2n, 3n, 4n].map((id) => ({ id, peerUrls: ["http://127.0.0.1:1"] })));
    member.network.start(member.handler);
    return member;
  }

  async function begin(
    member: TestMember,
    from = 2n,
    others: Record<string, string> = {},
  ): Promise<RawConnection> {
    const connection = await rawConnection(member.url);
    const headers = memberHeaders(from, 1n, { "Transfer-Encoding": "chunked", ...others });
    connection.socket.write(`POST /raft/snapshot HTTP/1.1\r\n${headers}\r\n`);
    return connection;
  }

  function write(connection: RawConnection, bytes: Buffer): void {
    connection.socket.write(`${bytes.length.toString(16)}\r\n`);
    connection.socket.write(bytes);
    connection.socket.write("\r\n");
  }

  /** Sends the frames as a complete request body, and returns the response's status and text. */
  async function post(member: TestMember, frames: readonly Buffer[]): Promise<string> {
    const connection = await begin(member);
    for (const frame of frames) write(connection, frame);
    connection.socket.write("0\r\n\r\n");
    await until(() => connection.received.includes("\r\n\r\n"), "a response");
    await settleIo();
    connection.socket.destroy();
    const reply = connection.received.toString();
    const body = reply.slice(reply.indexOf("\r\n\r\n") + 4);
    return `${/^HTTP\/1\.1 (\d+)/.exec(reply)?.[1]} ${body}`.trim();
  }

  it("accepts a complete snapshot", async () => {
    const member = await listener();
    assert.equal(await post(member, [head, chunkOf("one"), chunkOf("two"), endOf(["one", "two"])]), "204");
    assert.deepEqual(member.handler.snapshots[0]?.chunks.map(String), ["one", "two"]);
    assert.equal(member.metrics.of(2n).snapshotsReceived.successes.value, 1);
  });

  it("rejects incomplete, corrupt and misaddressed snapshots with status 400 (etcd PR 22145)", async () => {
    const member = await listener();
    const [one, two] = [chunkOf("one"), chunkOf("two")];
    const corrupt = Buffer.from(two);
    corrupt[corrupt.length - 1]! ^= 1;
    const hugeHeader = Buffer.alloc(8);
    hugeHeader.writeUInt32LE(0xf000_0000);
    const cases: [string, Buffer[], RegExp][] = [
      ["empty", [], /stream is empty/],
      ["no message", [one, endOf(["one"])], /does not begin with a Raft message/],
      ["two messages", [head, head, endOf([])], /second Raft message/],
      ["no end", [head, one], /truncated/],
      ["half a frame", [head, one.subarray(0, 9)], /truncated/],
      ["wrong digest", [head, one, endOf(["one"], { sha256: Buffer.alloc(32) })], /digest/],
      ["no digest", [head, one, endOf(["one"], { sha256: Buffer.alloc(0) })], /digest/],
      ["chunk changed", [head, one, endOf(["eno"])], /digest/],
      [
        "chunk lost",
        [head, one, endOf(["one", "two"])],
        /expected 2 chunks and 6 bytes, received 1 chunks and 3 bytes/,
      ],
      ["wrong size", [head, one, endOf(["one"], { bytes: 4 })], /size mismatch/],
      ["data after the end record", [head, one, endOf(["one"]), two], /after its end record/],
      ["flipped bit", [head, one, corrupt, endOf(["one", "two"])], /checksum/],
      ["huge declared length", [head, hugeHeader], /frame too large/],
      ["unknown record", [head, encodeUnknown()], /unknown kind/],
      [
        "other message",
        [encodeSnapshotRecord({ kind: "message", message: message(messageType.vote, 2n, 1n) })],
        /not a snapshot message/,
      ],
      [
        "other sender",
        [encodeSnapshotRecord({ kind: "message", message: snapshotMessage(3n, 1n) })],
        /from 3 to 1/,
      ],
      [
        "other receiver",
        [encodeSnapshotRecord({ kind: "message", message: snapshotMessage(2n, 3n) })],
        /from 2 to 3/,
      ],
    ];
    for (const [what, frames, text] of cases) {
      const reply = await post(member, frames);
      assert.match(reply, /^400 /, what);
      assert.match(reply, text, what);
    }
    assert.equal(member.handler.snapshots.length, 0);
    assert.equal(member.metrics.of(2n).snapshotsReceived.failures.value, cases.length);
  });

  it("reports a DecodeError to the code that reads the snapshot if the sender disconnects midway", async () => {
    const member = await listener();
    let failure: unknown;
    let taken = 0;
    member.handler.onSnapshot = async (_message, chunks) => {
      try {
        for await (const _ of chunks) taken++;
      } catch (error) {
        failure = error;
        throw error;
      }
    };
    const connection = await begin(member);
    write(connection, head);
    write(connection, chunkOf("one"));
    await until(() => taken === 1, "the first chunk");
    connection.socket.destroy();
    await until(() => failure !== undefined, "the failure");
    assert.ok(failure instanceof DecodeError);
  });

  it("aborts a transfer that stalls for snapshotStallMs", async () => {
    const member = await listener({ snapshotStallMs: 80 });
    const connection = await begin(member);
    write(connection, head);
    await until(() => connection.isClosed, "closed");
    assert.equal(member.metrics.of(2n).snapshotsReceived.failures.value, 1);
  });

  it("aborts a running transfer if the same peer starts a new one", async () => {
    const member = await listener();
    const older = await begin(member);
    write(older, head);
    await settleIo();
    assert.equal(await post(member, [head, chunkOf("new"), endOf(["new"])]), "204");
    await until(() => older.isClosed, "the older connection is closed");
    assert.equal(member.handler.snapshots.length, 1);
  });

  it("responds with 503 if the maximum number of transfers (snapshotReceptionsMax) is already running", async () => {
    const member = await listener();
    const [second, third] = [await begin(member, 2n), await begin(member, 3n)];
    await settleIo();
    const rejected = await begin(member, 4n);
    await until(() => rejected.received.includes("\r\n\r\n"), "a response");
    assert.match(rejected.received.toString(), /^HTTP\/1\.1 503 [\s\S]*try again/);
    for (const connection of [second, third, rejected]) connection.socket.destroy();
  });

  it("responds with 204 immediately and closes the connection if the member does not need the snapshot", async () => {
    const member = await listener();
    member.handler.onSnapshot = async () => {};
    const connection = await begin(member);
    write(connection, head);
    await until(() => connection.received.includes("\r\n\r\n"), "a response");
    assert.match(connection.received.toString(), /^HTTP\/1\.1 204 /);
    const feeding = setInterval(() => write(connection, chunkOf("more")), 10);
    await until(() => connection.isClosed, "the connection is closed");
    clearInterval(feeding);
  });

  it('sends "100 Continue" to a known member but not to an unknown sender', async () => {
    const member = await listener();
    const welcome = await begin(member, 2n, { Expect: "100-continue" });
    await until(() => welcome.received.length > 0, "100 Continue");
    assert.match(welcome.received.toString(), /^HTTP\/1\.1 100 Continue/);
    const unknownPeer = await begin(member, 9n, { Expect: "100-continue" });
    await until(() => unknownPeer.received.length > 0, "a response");
    assert.match(unknownPeer.received.toString(), /^HTTP\/1\.1 404 /);
    for (const { socket } of [welcome, unknownPeer]) socket.destroy();
  });

  it("responds with 507 if there is not enough disk space for the snapshot that the sender announces", async () => {
    const member = await listener();
    let announcedBytes: number | undefined;
    member.handler.onSnapshot = async (_message, _chunks, contentBytes) => {
      announcedBytes = contentBytes;
      throw Object.assign(new Error("ENOSPC: secret path /var/lib"), { code: "ENOSPC" });
    };
    const connection = await begin(member, 2n, { "X-Raft-Snapshot-Bytes": "123456" });
    write(connection, head);
    await until(() => connection.received.includes("enlarge its disk"), "a response");
    assert.match(
      connection.received.toString(),
      /^HTTP\/1\.1 507 [\s\S]*enough disk space for the snapshot; free space on it/,
    );
    assert.doesNotMatch(connection.received.toString(), /secret/);
    connection.socket.destroy();
    assert.equal(announcedBytes, 123_456);
    assert.match(
      member.log.lines.at(-1)!.message,
      /^not enough disk space .* free space or enlarge the disk$/,
    );
  });

  it("responds with 500, without internal details, if the member cannot store the snapshot", async () => {
    const member = await listener();
    member.handler.onSnapshot = async () => {
      throw new Error("secret path /var/lib");
    };
    const reply = await post(member, [head, chunkOf("one"), endOf(["one"])]);
    assert.equal(reply, "500 the receiver could not store the snapshot; see its log");
    assert.equal(member.log.count("failed to receive a snapshot from a peer"), 1);
  });
});

/** Returns a record whose only field has an unknown field number. */
function encodeUnknown(): Buffer {
  const frame = encodeSnapshotRecord({ kind: "chunk", chunk: Buffer.from("x") });
  const unknown = Buffer.from(frame);
  unknown[8] = 0x22;
  unknown.writeUInt32LE(crc32(unknown, 0, FRAME_HEADER_BYTES), 4);
  return unknown;
}
