/** Decodes the WAL that `etcdutl snapshot restore` writes. It is not a general reader for etcd's WAL. */

import { decoder, type Member, type Reader } from "../../../codec/index.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { crc32c } from "../../util/crc32c.ts";
import { decodeMember } from "./values.ts";

/** The cluster id and the members that `etcdutl snapshot restore` recorded in an etcd data directory. */
export interface RestoredLog {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly members: readonly Member[];
  /** Number of bytes that the decoded records occupy at the start of the WAL file. */
  readonly sizeBytes: number;
}

const recordType = { metadata: 1, entry: 2, hardState: 3, checksum: 4, snapshot: 5 } as const;
const CONF_CHANGE_ENTRY = 1n;
const LENGTH_BYTES = 8;

/**
 * Decodes the records that `etcdutl snapshot restore` writes at the start of an etcd WAL. They include the
 * cluster and member ids, one entry per member, a hard state that commits those entries, and a final snapshot
 * record. That snapshot record distinguishes a restore from a normal bootstrap.
 *
 * @throws DecodeError if the WAL starts in any other way.
 */
export function decodeRestoredLog(bytes: Buffer): RestoredLog {
  const records = new Records(bytes);
  records.take(recordType.checksum);
  const { numbers: ids } = records.take(recordType.metadata);
  records.take(recordType.snapshot);
  const members: Member[] = [];
  while (records.isAt(recordType.entry)) {
    const { numbers, data } = records.take(recordType.entry);
    expect(
      numbers[1] === CONF_CHANGE_ENTRY && numbers[2] === 1n && numbers[3] === BigInt(members.length + 1),
    );
    const change = decodeFields(data);
    members.push(decodeMember(change.numbers[3] ?? 0n, change.data));
  }
  const last = BigInt(members.length);
  const { numbers: hardState } = records.take(recordType.hardState);
  const { numbers: snapshot } = records.take(recordType.snapshot);
  expect(hardState[1] === 1n && hardState[3] === last && snapshot[1] === last && snapshot[2] === 1n);
  const [, memberId = 0n, clusterId = 0n] = ids;
  expect(members.some(({ id }) => id === memberId));
  return { clusterId, memberId, members, sizeBytes: records.position };
}

function expect(condition: boolean): void {
  if (!condition)
    throw new DecodeError("the etcd WAL is corrupt, or was not written by etcdutl snapshot restore");
}

/**
 * Iterates over etcd's WAL records. Each has a length prefix, padding to 8 bytes, and a running checksum of
 * all data so far.
 */
class Records {
  position = 0;
  readonly #bytes: Buffer;
  #checksum = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  isAt(type: number): boolean {
    return this.#next().record.numbers[1] === BigInt(type);
  }

  /**
   * Consumes the next record of etcd's WAL and returns its decoded message. Throws DecodeError if its type or
   * checksum is wrong.
   */
  take(type: number): Fields {
    const { record, end } = this.#next();
    this.#checksum = crc32c(record.data, this.#checksum);
    expect(record.numbers[1] === BigInt(type) && (record.numbers[2] ?? 0n) === BigInt(this.#checksum));
    this.position = end;
    return decodeFields(record.data);
  }

  #next(): { readonly record: Fields; readonly end: number } {
    const start = this.position + LENGTH_BYTES;
    expect(start <= this.#bytes.length);
    // The highest byte describes the padding and is not part of the length.
    const length = Number(BigInt.asUintN(56, this.#bytes.readBigUInt64LE(this.position)));
    const end = start + Math.ceil(length / LENGTH_BYTES) * LENGTH_BYTES;
    expect(end <= this.#bytes.length);
    return { record: decodeFields(this.#bytes.subarray(start, start + length)), end };
  }
}

/**
 * The decoded fields of a protobuf message from etcd's WAL. Only integer fields 1 to 3 and one bytes field
 * are kept, because this decoder needs no others.
 */
interface Fields {
  /** Values of the protobuf message's integer fields, indexed by field number. */
  readonly numbers: readonly (bigint | undefined)[];
  readonly data: Buffer;
}

const decodeFields = decoder((reader: Reader): Fields => {
  const numbers: bigint[] = [];
  let data: Buffer = Buffer.alloc(0);
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08 || tag === 0x10 || tag === 0x18) numbers[tag >> 3] = reader.bigUint64();
    else if (tag === 0x1a || tag === 0x22) data = reader.view();
    else reader.skip(tag);
  }
  return { numbers, data };
});
