/**
 * The source token of an export. It records from which cluster, timeline and revision a key was read, so that the
 * import can detect later changes. The token passes through the user's filters, such as `sed s/db1/db2/` or
 * `sed s/30/60/`, which would change a hexadecimal cluster ID or a decimal revision. It is therefore written
 * in rare letters, and ends with a checksum.
 */

import type { ByteString } from "../../../lib/bytes.ts";
import { crc32, crc32OfText } from "../../../lib/hash/crc32.ts";
import { LaterFormatError } from "../../../lib/later-format.ts";
import { hexId } from "../../../lib/text/format.ts";
import type { TimelinePoint } from "../../../lib/timeline.ts";
import { upgradeTokenFields } from "../../../migrations/tools/source-token.ts";

/**
 * The `--match` and `--exclude` of an export. A key that they leave out says nothing about the store by its absence. A directory
 * records its filter even without patterns, for the prefix.
 */
export interface ExportFilter {
  /** The prefix that was exported. The names in an env file, a properties file or a directory lack it. */
  readonly prefix: ByteString;
  /** Patterns for the whole keys in the exported store. */
  readonly match: readonly ByteString[];
  readonly exclude: readonly ByteString[];
}

/** Which keys of its prefix an export lacks. */
interface Omissions {
  readonly filter?: ExportFilter | undefined;
  /** True if the value of a selected key could not be read. Only JSON needs this, because the other formats have their own marks. */
  readonly isIncomplete?: boolean | undefined;
}

/** The point that an export reads. It is a result of {@link namespacedPoint}, or has the cluster ID {@link BACKUP_ID}. */
export type ExportPoint = TimelinePoint & Omissions;

/** What an export saw. Each field is undefined if the input does not record it. */
export interface Source extends Omissions {
  /** The cluster ID of the {@link ExportPoint}, as `hexId` formats it. */
  readonly clusterId?: string | undefined;
  readonly timelineId?: string | undefined;
  /** The revision at which the keys were read. */
  readonly exportRevision?: number | undefined;
  /**
   * The key's modification revision at `exportRevision`. YAML and env exports do not record it, and neither
   * does a record whose key was edited. The state that the user saw is then the key's state at
   * `exportRevision`, in which the key may be absent.
   */
  readonly modRevision?: number | undefined;
}

/**
 * The ID that an export of a backup records instead of a cluster's. The real ID would not show whether the importing cluster
 * is related, because etcd's backups have none and a restore changes it.
 */
export const BACKUP_ID = 0n;

export function isBackup(inputId: string | undefined): boolean {
  return inputId === hexId(BACKUP_ID);
}

/**
 * Returns true if the cluster ID in an input is the given one, or may be because the input is from a backup. IDs are
 * compared as floating-point numbers, because jq 1.6 rounds the ID in etcdctl's JSON.
 */
export function isSameCluster(inputId: string | undefined, clusterId: string): boolean {
  return isBackup(inputId) || (inputId !== undefined && Number(`0x${inputId}`) === Number(`0x${clusterId}`));
}

/**
 * Returns the point under which an export records a namespace of a cluster. Each namespace counts as a cluster of its
 * own, because the same name is another key there. For the namespace "", the IDs are unchanged.
 */
export function namespacedPoint(
  { clusterId, timelineId, revision }: TimelinePoint,
  namespace: string,
): ExportPoint {
  return {
    clusterId: namespacedId(clusterId, namespace),
    timelineId: timelineId && namespacedTimelineId(timelineId, namespace),
    revision,
  };
}

export function namespacedTimelineId(timelineId: string, namespace: string): string {
  return toTimelineId(namespacedId(BigInt(`0x${timelineId}`), namespace));
}

const toTimelineId = (id: bigint): string => hexId(id).padStart(16, "0");

function namespacedId(id: bigint, namespace: string): bigint {
  // The hash goes into the high bits, because `isSameCluster` rounds the low ones.
  return BigInt.asUintN(64, id) ^ (BigInt(crc32(Buffer.from(namespace))) << 32n);
}

/** The letters that stand for the hexadecimal digits 0 to f. */
const LETTERS = "jkqvwxyzJKQVWXYZ";

/** The two letters of each byte, because an export converts three numbers for each key. */
const lettersOfByte = [...LETTERS].flatMap((high) => [...LETTERS].map((low) => high + low));

/**
 * The number of the latest layout of a token. In every format, a token starts with its number and two underscores, and ends with the checksum.
 *
 * Format 1 has the cluster, the timeline and the revision, and for one key also its revision and hash. Format 2 has the {@link Omissions}
 * after the export's revision: a number of fields, and that many fields with the bytes of their JSON. An export without a filter or
 * another omission has format 1, which earlier releases can read.
 */
export const TOKEN_FORMAT = 2;

const FIELD = `[${LETTERS}]{1,16}`;
/** The groups are the format, which the tokens of earlier releases lack, and the fields before the checksum. */
const tokenPattern = new RegExp(`^(?:(${FIELD})__)?(${FIELD}(?:_${FIELD})+)_${FIELD}$`);

/** Returns true if a value has the form of a token, whatever its checksum. A name such as `x_y_z` is too short. */
export function isTokenLike(value: unknown): boolean {
  return typeof value === "string" && value.length >= 12 && tokenPattern.test(value);
}

/** Returns the token of a whole export, or of one key if `kv` is given. */
export function toSourceToken(point: ExportPoint, kv?: { key: ByteString; modRevision: number }): string {
  const start = tokenStarts.getOrInsertComputed(point, checkedStartOf);
  if (kv === undefined) return `${start.text}_${checksumOf("", start.crc)}`;
  const [revision, keyHash] = [`_${toLetters(kv.modRevision)}`, `_${toLetters(crc32OfText(kv.key))}`];
  return `${start.text}${revision}${keyHash}_${checksumOf(keyHash, crc32OfText(revision, start.crc))}`;
}

/** The part of a token that all keys of an export share, and its CRC. */
const tokenStarts = new WeakMap<ExportPoint, { readonly text: string; readonly crc: number }>();

function checkedStartOf(point: ExportPoint): { readonly text: string; readonly crc: number } {
  const text = tokenStartOf(point);
  return { text, crc: crc32OfText(text) };
}

function tokenStartOf({ clusterId, timelineId, revision, filter, isIncomplete }: ExportPoint): string {
  const numbers = [BigInt.asUintN(64, clusterId), BigInt(`0x${timelineId ?? 0}`), revision];
  if (filter === undefined && !isIncomplete) return `${toLetters(1)}__${numbers.map(bigToLetters).join("_")}`;
  const fields = toOmissionFields({ filter, isIncomplete });
  return `${toLetters(TOKEN_FORMAT)}__${[...numbers, fields.length, ...fields].map(bigToLetters).join("_")}`;
}

/** Returns numbers of up to eight bytes each. JSON has no zero byte, so none of them loses a byte at its start. */
function toOmissionFields(omissions: Omissions): bigint[] {
  const digits = Buffer.from(JSON.stringify(omissions), "latin1").toString("hex");
  return digits.match(/.{1,16}/g)!.map((field) => BigInt(`0x${field}`));
}

function fromOmissionFields(fields: readonly bigint[]): Omissions {
  const digits = fields.map((field) => field.toString(16)).join("");
  return JSON.parse(Buffer.from(digits, "hex").toString("latin1")) as Omissions;
}

/**
 * Returns what a token says about `key`, or undefined if the token is invalid.
 * @throws LaterFormatError if the token needs a later release.
 */
export function fromSourceToken(token: unknown, key?: Buffer): Source | undefined {
  if (typeof token !== "string" || !tokenPattern.test(token)) return undefined;
  const parts = token.split("_");
  if (parts.pop() !== checksumOf(parts.join("_"))) return undefined;
  const [, format, body] = tokenPattern.exec(token)!;
  const found = format === undefined ? 0 : Number(fromLetters(format));
  if (found > TOKEN_FORMAT)
    throw new LaterFormatError("the export", { kind: "token", found, known: TOKEN_FORMAT });
  const fields = body!.split("_").map(fromLetters);
  const omissions = found === 2 ? fromOmissionFields(fields.splice(3, 1 + Number(fields[3])).slice(1)) : {};
  const [clusterId, timelineId, revision, modRevision, keyHash] =
    found === 0 ? upgradeTokenFields(fields) : fields;
  if (revision === undefined) return undefined;
  const isSameKey = key !== undefined && Number(keyHash) === crc32(key);
  return {
    clusterId: hexId(clusterId!),
    timelineId: timelineId ? toTimelineId(timelineId) : undefined,
    exportRevision: Number(revision),
    modRevision: isSameKey ? Number(modRevision) : undefined,
    ...omissions,
  };
}

/** @param precedingCrc - The CRC of the part of the token before `text`. */
function checksumOf(text: string, precedingCrc = 0): string {
  return toLetters(crc32OfText(text, precedingCrc) >>> 8);
}

function toLetters(number: number): string {
  if (number < 16) return LETTERS[number]!;
  return (number < 256 ? "" : toLetters(Math.floor(number / 256))) + lettersOfByte[number % 256];
}

function bigToLetters(number: number | bigint): string {
  return number.toString(16).replace(/./g, (digit) => LETTERS[Number.parseInt(digit, 16)]!);
}

function fromLetters(letters: string): bigint {
  let digits = "0x";
  for (const letter of letters) digits += LETTERS.indexOf(letter).toString(16);
  return BigInt(digits);
}
