/** The names and the contents of an archive's objects. DESIGN.md describes the format. */

import { createHash } from "node:crypto";
import type { ArchivedEntry } from "../../codec/index.ts";
import { StorageFailure } from "../../lib/errors.ts";
import { secretBytes } from "../../lib/secure-random.ts";
import { commandText } from "../../lib/text/command-text.ts";
import { type TimelineRecord, timelineReason } from "../../lib/timeline.ts";
import { upgradeChainFolder } from "../../migrations/tools/archive.ts";
import {
  decodeObject,
  type Encryption,
  encodeObject,
  extensionOf,
  type StoredObject,
} from "./store/index.ts";

/**
 * The number of the layout of a chain's names and objects. In every format, the name of a chain's folder starts with it. The
 * contents of the base and of the entries follow the cluster version instead.
 */
export const FORMAT_VERSION = 2;

/** Maximum size of an object's decoded content. It is far above what the archiver writes, and limits a reader's memory. */
const CONTENT_BYTES_MAX = 512 * 1024 * 1024;
/** Size of the fields before an entry's data: the term (6), the time (6), the type (1) and the length (4). */
const ENTRY_HEADER_BYTES = 17;

/** A state of the cluster. It includes every write that was acknowledged before `timeMs`. */
export interface Point {
  readonly index: number;
  readonly term: number;
  readonly revision: number;
  readonly timeMs: number;
}

/** What the name of a chain's folder says. */
export interface ChainName {
  readonly folder: string;
  readonly version: number;
  /** The time of the base. */
  readonly startMs: number;
  /** The timeline that the base and all entries belong to. */
  readonly timeline: TimelineRecord;
  /** The random id that `--chain` selects. */
  readonly id: string;
}

/**
 * What the name of an object says. In a segment, a bridge and a head, `point` is the latest checkpoint, which can precede
 * `lastIndex`.
 */
export type ObjectName =
  | { readonly kind: "part"; readonly number: number }
  | { readonly kind: "manifest"; readonly parts: number; readonly point: Point }
  | {
      readonly kind: "segment";
      readonly firstIndex: number;
      readonly lastIndex: number;
      readonly point: Point;
    }
  | {
      readonly kind: "bridge";
      readonly firstIndex: number;
      readonly lastIndex: number;
      readonly point: Point;
    }
  | { readonly kind: "head"; readonly lastIndex: number; readonly point: Point };

/** The content of a manifest. */
export interface Manifest {
  /** The timeline's secret, with which each bridge of the chain must start. Without it, the chain can have no bridge. */
  readonly timelineSecret?: string | undefined;
  /** The absolute path of the spool on the archiver's host. */
  readonly spoolPath: string;
}

/** An object in a listing. */
export type ChainObject<Kind extends ObjectName["kind"] = ObjectName["kind"]> = StoredObject &
  Extract<ObjectName, { kind: Kind }> & {
    /** False if the object's size differs from the one in its name. */
    readonly hasRightSize: boolean;
  };

const TIME = String.raw`\d{8}T\d{6}\.\d{3}Z`;
/** A number with at most as many digits as the largest safe integer. */
const NUMBER = String.raw`(\d{1,16})`;
const ID = "([0-9a-f]{16})";
const REASON = `(${Object.keys(timelineReason).join("|")})`;
const FOLDER = new RegExp(
  `^v${FORMAT_VERSION}-(${TIME})-tl${ID}-${REASON}-(${TIME})-r${NUMBER}-p${ID}?-f${NUMBER}-${ID}$`,
);
const SUFFIX = /-(\d+)b\.gz(?:\.age)?$/;
const STEM = new RegExp(
  `^(part|manifest|segment|bridge|head)-${NUMBER}(?:-${NUMBER})?(?:-(${TIME})-r${NUMBER}-i${NUMBER}-t${NUMBER})?$`,
);

/** Returns the folder of a new chain. */
export function newChainFolder(timeline: TimelineRecord, startMs: number): string {
  const { id, timeMs, firstRevision, parentId, forkRevision } = timeline;
  const [reason] = Object.entries(timelineReason).find(([, text]) => text === timeline.reason)!;
  const record = `tl${id}-${reason}-${timeInName(timeMs)}-r${firstRevision}-p${parentId}-f${forkRevision}`;
  return `v${FORMAT_VERSION}-${timeInName(startMs)}-${record}-${secretBytes(8).toString("hex")}`;
}

/** Returns the format that a folder has if it is that of a chain, even of one that this release cannot read. */
export function formatOfFolder(folder: string): number | undefined {
  const [, version, start = ""] = new RegExp(`^v(\\d+)-(${TIME})?`).exec(folder) ?? [];
  const isChain = Number(version) > FORMAT_VERSION || !Number.isNaN(parseTimeInName(start));
  return isChain ? Number(version) : undefined;
}

/** Returns undefined if `folder` is not the folder of a chain that this release can read. */
export function parseChainFolder(folder: string): ChainName | undefined {
  const [, start, timelineId, reason, time, first, parentId = "", fork, id] =
    FOLDER.exec(upgradeChainFolder(folder)) ?? [];
  if (id === undefined) return undefined;
  const startMs = parseTimeInName(start!);
  const timeline = {
    id: timelineId!,
    reason: timelineReason[reason as keyof typeof timelineReason],
    timeMs: parseTimeInName(time!),
    firstRevision: Number(first),
    parentId,
    forkRevision: Number(fork),
  };
  if (Number.isNaN(startMs + timeline.timeMs)) return undefined;
  return { folder, version: formatOfFolder(folder)!, startMs, timeline, id };
}

/** Returns undefined if an archiver does not write a file with the name of `object`. */
export function parseObject(object: StoredObject): ChainObject | undefined {
  const file = object.key.slice(object.key.indexOf("/") + 1);
  const size = SUFFIX.exec(file)?.[1];
  const [, kind, first, second, time, revision, index, term] = STEM.exec(file.replace(SUFFIX, "")) ?? [];
  if (size === undefined || kind === undefined) return undefined;
  const hasEntries = kind === "segment" || kind === "bridge";
  if ((kind === "part") !== (time === undefined) || hasEntries !== (second !== undefined)) return undefined;
  // A week's listing has over 100,000 objects, and spreading a common part into each would be several times slower.
  const { key, sizeBytes } = object;
  const hasRightSize = sizeBytes === Number(size);
  if (time === undefined) return { key, sizeBytes, hasRightSize, kind: "part", number: Number(first) };
  const timeMs = parseTimeInName(time);
  if (Number.isNaN(timeMs)) return undefined;
  const point = { index: Number(index), term: Number(term), revision: Number(revision), timeMs };
  if (kind === "manifest") return { key, sizeBytes, hasRightSize, kind, parts: Number(first), point };
  const lastIndex = Number(second ?? first);
  if (!hasEntries) return { key, sizeBytes, hasRightSize, kind: "head", lastIndex, point };
  return { key, sizeBytes, hasRightSize, kind, firstIndex: Number(first), lastIndex, point };
}

/** An object that is ready to be stored. */
export interface SealedObject {
  readonly key: string;
  readonly bytes: Buffer;
  /** The value by which the next object refers to this one. */
  readonly digest: string;
}

/** Compresses and encrypts an object. `previous` is the digest of its predecessor, or the chain's secret if there is none. */
export async function sealObject(
  {
    folder,
    name,
    previous,
  }: { readonly folder: string; readonly name: ObjectName; readonly previous: string },
  body: readonly Uint8Array[],
  encryption: Encryption,
): Promise<SealedObject> {
  const stem = `${folder}/${stemOf(name)}`;
  const content = Buffer.concat([Buffer.from(`${stem}\n${previous}\n`), ...body]);
  const bytes = await encodeObject(content, encryption);
  return { key: `${stem}-${bytes.length}b${extensionOf(encryption)}`, bytes, digest: digestOf(content) };
}

export interface OpenedObject {
  readonly previous: string;
  readonly body: Buffer;
  readonly digest: string;
}

/**
 * Decrypts the object `key` of the archive at `url`.
 * @throws StorageFailure if the object is corrupt or was written under another name, and UsageError if the key is wrong.
 */
export async function openObject(
  { url, key }: { readonly url: string; readonly key: string },
  bytes: AsyncIterable<Uint8Array>,
  identities: readonly string[],
): Promise<OpenedObject> {
  const name = `${url}/${key}`;
  const content = await decodeObject(bytes, { name, identities, sizeBytesMax: CONTENT_BYTES_MAX });
  const [header = "", stem, previous = ""] = /^(.*)\n(.*)\n/.exec(content.toString("latin1", 0, 512)) ?? [];
  if (stem !== key.replace(SUFFIX, "")) {
    const isOfArchive = stem !== undefined && formatOfFolder(stem) !== undefined;
    throw damaged(
      `${name} is a foreign object: ${isOfArchive ? `it was written as ${stem}` : "no archiver wrote it"}`,
    );
  }
  return { previous, body: content.subarray(header.length), digest: digestOf(content) };
}

/** Returns the error for a missing, corrupt or foreign object. */
export function damaged(message: string): StorageFailure {
  return new StorageFailure(
    message,
    `Put the original object back, restore an earlier point with --at or --rev, or choose another chain with --chain. ${commandText("archive status")} lists the chains.`,
  );
}

/** Returns the body of a segment or a bridge. The indexes of the entries follow from the segment's name. */
export function encodeEntries(entries: readonly ArchivedEntry[]): Uint8Array[] {
  return entries.flatMap(({ term, timeMs, type, data }) => {
    const header = Buffer.allocUnsafe(ENTRY_HEADER_BYTES);
    header.writeUIntBE(term, 0, 6);
    header.writeUIntBE(timeMs, 6, 6);
    header.writeUInt8(type, 12);
    header.writeUInt32BE(data.length, 13);
    return [header, data];
  });
}

export function encodeManifest(manifest: Manifest): Uint8Array[] {
  return [Buffer.from(JSON.stringify(manifest))];
}

/** Reverses {@link encodeManifest}. A manifest without content has none of the fields. */
export function decodeManifest(body: Buffer): Partial<Manifest> {
  return body.length === 0 ? {} : JSON.parse(body.toString());
}

/** Reverses {@link encodeEntries}. Returns undefined if the body ends within an entry. */
export function decodeEntries(body: Buffer, firstIndex: number): ArchivedEntry[] | undefined {
  const entries: ArchivedEntry[] = [];
  let at = 0;
  while (at + ENTRY_HEADER_BYTES <= body.length) {
    const start = at + ENTRY_HEADER_BYTES;
    const end = start + body.readUInt32BE(at + 13);
    entries.push({
      index: firstIndex + entries.length,
      term: body.readUIntBE(at, 6),
      timeMs: body.readUIntBE(at + 6, 6),
      type: body.readUInt8(at + 12),
      data: body.subarray(start, end),
    });
    at = end;
  }
  return at === body.length ? entries : undefined;
}

/** Returns the SHA-256 of `bytes` in hexadecimal. */
export function digestOf(bytes: Uint8Array): string {
  return createHash("sha256").update(bytes).digest("hex");
}

/** Formats a name without its size and extension. The padding makes the order of a listing that of the log. */
function stemOf(name: ObjectName): string {
  if (name.kind === "part") return `part-${padded(name.number, 6)}`;
  const { index, term, revision, timeMs } = name.point;
  const point = `${timeInName(timeMs)}-r${revision}-i${index}-t${term}`;
  if (name.kind === "manifest") return `manifest-${name.parts}-${point}`;
  if (name.kind === "head") return `head-${padded(name.lastIndex, 12)}-${point}`;
  return `${name.kind}-${padded(name.firstIndex, 12)}-${name.lastIndex}-${point}`;
}

function padded(value: number, digits: number): string {
  return String(value).padStart(digits, "0");
}

function timeInName(timeMs: number): string {
  return new Date(timeMs).toISOString().replace(/[-:]/g, "");
}

function parseTimeInName(text: string): number {
  return Date.parse(text.replace(/^(....)(..)(..)T(..)(..)/, "$1-$2-$3T$4:$5:"));
}
