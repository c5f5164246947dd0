import { decoder, type Member, type Reader } from "../../../codec/index.ts";
import { DecodeError } from "../../../lib/errors.ts";
import { crc32c } from "../../../lib/hash/crc32c.ts";
import { decodeMember } from "./values.ts";

/** The cluster that `etcdutl snapshot restore` was told of, with etcd's ids. */
export interface RestoredLog {
  readonly clusterId: bigint;
  readonly memberId: bigint;
  readonly members: readonly Member[];
  /** Where the last record ends. */
  readonly sizeBytes: number;
}

const recordType = { metadata: 1, entry: 2, hardState: 3, checksum: 4, snapshot: 5 } as const;
const CONF_CHANGE_ENTRY = 1n;
const LENGTH_BYTES = 8;

/**
 * Reads the beginning of a log of etcd's, as far as a restore writes it: whose it is, an entry of term 1 for each member, that
 * these are committed, and a snapshot at the last of them. An etcd that begins a cluster by itself writes no such snapshot, and
 * whatever an etcd promises later, a vote or an entry, stands behind it. Throws DecodeError for any other beginning.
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

function expect(isSo: boolean): void {
  if (!isSo) throw new DecodeError("its log is not one that a restore has written");
}

/** Each record stands behind its length, is filled up to eight bytes, and has a checksum of all data so far. */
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

  /** The message in the next record, which must be of that type. */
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
    // The highest byte tells of the filling.
    const length = Number(BigInt.asUintN(56, this.#bytes.readBigUInt64LE(this.position)));
    const end = start + Math.ceil(length / LENGTH_BYTES) * LENGTH_BYTES;
    expect(end <= this.#bytes.length);
    return { record: decodeFields(this.#bytes.subarray(start, start + length)), end };
  }
}

/** All messages here are numbers in the first three fields, and one field of bytes at most. */
interface Fields {
  /** By the number of the field. */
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
