/**
 * Copies the files that a member lacks from its peers, and serves the peers' requests. The changes of a timeline are the same on
 * every member, so any file that covers a missing revision will do. Members may have cut their files differently.
 */

import {
  type ChangeFile,
  endTimeMsOf,
  FILE_FORMAT,
  filesOverLimit,
  type Gap,
} from "../../history/change-files/index.ts";
import { DecodeError } from "../../lib/errors.ts";
import type { ChangeLog } from "./change-log.ts";

/** Size of one part of a file. It shares a connection with Raft's messages, which wait behind it. */
const PART_BYTES = 256 * 1024;
/** Maximum size of a list of files, in bytes. A peer call can return 1 MiB. */
const LIST_BYTES_MAX = 512 * 1024;
/** The first and the longest interval between attempts at the same gaps. The gap before the oldest file is usually permanent. */
const RETRY_MS = { min: 1_000, max: 60_000 };

export const changeLogMethods = { list: "change-files", read: "change-file-part" } as const;

export interface Peers {
  /** Returns the IDs of the other members. */
  ids(): readonly bigint[];
  call(peer: bigint, method: string, body: Uint8Array): Promise<Uint8Array>;
}

/** A peer's response to `changeLogMethods.list`. */
interface Offer {
  /** The revision after which the peer's history begins. It is absent if the peer's change log is off. */
  readonly startRevision?: number;
  /** The count of the last erasure with a pattern that has left the peer's files. An earlier release has none. */
  readonly erasureCount?: number;
  readonly files: readonly ChangeFile[];
}

export class GapFiller {
  readonly #changeLog: ChangeLog;
  readonly #peers: Peers;
  /** The gaps that remained after the last attempt. */
  #remaining = "";
  #retryMs = RETRY_MS.min;
  #retryAtMs = 0;

  constructor(changeLog: ChangeLog, peers: Peers) {
    this.#changeLog = changeLog;
    this.#peers = peers;
  }

  /** True if gaps remain that are worth another attempt by now. */
  get isDue(): boolean {
    return this.#remaining !== "" && this.#changeLog.options.clock.nowMs() >= this.#retryAtMs;
  }

  /** Fetches what the peers have of the gaps, the newest first. A peer that fails is skipped. */
  async fill(): Promise<void> {
    const changeLog = this.#changeLog;
    const { clock, log } = changeLog.options;
    const isNew = describe(changeLog.gaps) !== this.#remaining;
    if (!isNew && !this.isDue) return;
    for (const peer of this.#peers.ids()) {
      for (const gap of changeLog.gaps) {
        await this.#fillFrom(peer, gap).catch(({ message: reason }: Error) =>
          log.debug("could not fetch changes from a peer", { peer: peer.toString(16), reason }),
        );
      }
    }
    const remaining = describe(changeLog.gaps);
    this.#retryMs = remaining === this.#remaining ? Math.min(2 * this.#retryMs, RETRY_MS.max) : RETRY_MS.min;
    this.#retryAtMs = clock.nowMs() + this.#retryMs;
    this.#remaining = remaining;
  }

  /** Serves a peer's call of one of `changeLogMethods`. The response is empty if this member cannot supply a part. */
  async handleCall(method: string, body: Uint8Array): Promise<Uint8Array> {
    const changeLog = this.#changeLog;
    const [from, to, offset] = decodeNumbers(body);
    // The caller takes a list as final, so it must include the compactions that are still being saved.
    await (method === changeLogMethods.list ? changeLog.waitUntilSaved(to) : changeLog.open());
    const { keyEraser, firstRevision } = changeLog;
    const files = keyEraser.isPending ? [] : changeLog.files.filter((file) => file.from >= firstRevision);
    if (method === changeLogMethods.list) {
      // Members of 0.1.0 and earlier send 0 and get no file, because format 1 stood for two layouts.
      const formatMax = offset;
      const offer: Offer = {
        ...(changeLog.isEnabled && { startRevision: changeLog.startRevision }),
        erasureCount: keyEraser.completedCount,
        files: newestThatFit(
          files.filter((file) => file.to >= from && file.from <= to && file.format <= formatMax),
        ),
      };
      return Buffer.from(JSON.stringify(offer));
    }
    const file = files.find((each) => each.from === from && each.to === to);
    const read = file && changeLog.directory.read(file, (reader) => reader.readRaw(offset, PART_BYTES));
    return (await read?.catch(() => undefined)) ?? new Uint8Array(0);
  }

  async #fillFrom(peer: bigint, gap: Gap): Promise<void> {
    const changeLog = this.#changeLog;
    const list = await this.#peers.call(
      peer,
      changeLogMethods.list,
      encodeNumbers(gap.from, gap.to, FILE_FORMAT),
    );
    const offer = JSON.parse(Buffer.from(list).toString()) as Offer;
    this.#assertErased(offer);
    let { startRevision = 0 } = offer;
    let fetchedCount = 0;
    for (const file of offer.files) {
      if (!this.#fillsGap(file)) continue;
      if (changeLog.expiry.isExpired(endTimeMsOf(file))) startRevision = Math.max(startRevision, file.to);
      else if (await this.#makeSpaceFor(file)) {
        await this.#download(peer, offer, file);
        fetchedCount++;
      } else {
        changeLog.start.noteDropped(file);
        break;
      }
    }
    // What has expired on one member is not lost. If another peer still has it, the history grows backwards again.
    if (gap.isStart) changeLog.start.advanceTo(Math.min(startRevision, gap.to));
    if (fetchedCount > 0)
      changeLog.options.log.info("fetched missing changes from a peer", {
        peer: peer.toString(16),
        files: fetchedCount,
      });
  }

  #assertErased({ erasureCount = 0 }: Offer): void {
    if (erasureCount < this.#changeLog.keyEraser.requestedCount)
      throw new Error("the peer's files may still have erased values");
  }

  #fillsGap(file: ChangeFile): boolean {
    const { span, gaps, startRevision } = this.#changeLog;
    // A file that reaches beyond this member's own revisions could outlive them in a forced recovery.
    if (file.from < span.from || file.to > span.to || !this.#changeLog.isOfThisPast(file)) return false;
    // A file from before the history that does not adjoin it would open a gap between the two.
    if (file.to < startRevision) return false;
    return gaps.some(({ from, to }) => file.to >= from && file.from <= to);
  }

  async #makeSpaceFor(file: ChangeFile): Promise<boolean> {
    if (!this.#fits(file)) await this.#changeLog.enforceSizeLimit(file.sizeBytes);
    return this.#fits(file);
  }

  /** Returns false if the disk is full, or if the next round would delete a file, because the newer files leave no space for it. */
  #fits(file: ChangeFile): boolean {
    const { files, limits } = this.#changeLog;
    const newer = files.filter(({ to }) => to > file.to);
    return !limits.isDiskFull && filesOverLimit([file, ...newer], limits).length === 0;
  }

  async #download(peer: bigint, offer: Offer, file: ChangeFile): Promise<void> {
    const changeLog = this.#changeLog;
    if (file.sizeBytes > changeLog.limits.addedFileBytes)
      throw new Error("the disk has too little free space");
    await changeLog.directory.add(async (target) => {
      while (target.sizeBytes < file.sizeBytes) {
        const request = encodeNumbers(file.from, file.to, target.sizeBytes);
        const part = await this.#peers.call(peer, changeLogMethods.read, request);
        if (part.length === 0) throw new Error("the peer no longer has the file");
        if (file.from < changeLog.firstRevision) throw new Error("the changes have been forgotten");
        this.#assertErased(offer);
        await target.append([part]);
      }
    }, true);
    await changeLog.enforceSizeLimit();
  }
}

function describe(gaps: readonly Gap[]): string {
  return gaps.map(({ from, to }) => `${from}-${to}`).join();
}

/** Returns the newest files whose descriptions fit in a response, newest first. */
function newestThatFit(files: readonly ChangeFile[]): ChangeFile[] {
  let sizeBytes = 0;
  return files.toReversed().filter((file) => {
    sizeBytes += Buffer.byteLength(JSON.stringify(file));
    return sizeBytes <= LIST_BYTES_MAX;
  });
}

/** Encodes a request, which has the first and the last revision, and an offset in the file. For a list, the third number is the newest format that the caller reads. */
function encodeNumbers(from: number, to: number, offset: number): Buffer {
  return Buffer.from(`${from} ${to} ${offset}`, "latin1");
}

function decodeNumbers(body: Uint8Array): [from: number, to: number, offset: number] {
  const match = /^(\d{1,16}) (\d{1,16}) (\d{1,15})$/.exec(Buffer.from(body).toString("latin1"));
  if (match === null)
    throw new DecodeError("a peer has sent an invalid request for a file of the change log");
  return [Number(match[1]), Number(match[2]), Number(match[3])];
}
