/**
 * Plan format 1 had several layouts. Its header could call the command `revert` and the timeline a history, a step could name
 * one later author, and the steps that came from an archive were encrypted with a secret key of that archive.
 * Format 2 could have a kubectl command in a step, and the time at which a deletion ended. Format 3 could have the revision at which it
 * ended. Nothing reads those fields any more.
 */

import { createHmac } from "node:crypto";
import { readFile } from "node:fs/promises";
import { UsageError } from "../../lib/errors.ts";
import { type FileCipher, newFileCipher } from "../../lib/fs/file-cipher.ts";

const FORMAT = "metastore plan 1";
const FORMATS_WITH_UNUSED_FIELDS = ["metastore plan 2", "metastore plan 3"];
const CURRENT_FORMAT = "metastore plan 4";

interface Encryption {
  /** The key file. */
  readonly file: string;
  readonly salt: string;
  /** Shows whether a secret key is the right one. */
  readonly check: string;
}

interface Header {
  readonly format: string;
  readonly length: number;
  readonly command?: string;
  readonly historyId?: string;
  readonly encryption?: Encryption;
}

/**
 * Yields the lines of a plan's file in format 4. The lines of any other file pass unchanged, and so does the journal.
 * @throws UsageError after the header, if the key of an encrypted plan is missing.
 */
export async function* upgradePlan(lines: AsyncIterable<string>): AsyncGenerator<string, void> {
  let header: Header | undefined;
  let cipher: FileCipher | undefined;
  let count = 0;
  let position = 0;
  for await (const line of lines) {
    if (count++ === 0) header = parse<Header>(line);
    if (count === 1 && FORMATS_WITH_UNUSED_FIELDS.includes(header?.format ?? "")) {
      yield JSON.stringify({ ...header, format: CURRENT_FORMAT });
    } else if (header?.format !== FORMAT || count > header.length + 1) {
      yield line;
    } else if (count === 1) {
      yield upgradeHeader(header);
      cipher = header.encryption && (await cipherFor(header.encryption));
    } else {
      const bytes = cipher?.(Buffer.from(line, "base64"), position);
      position += bytes?.length ?? 0;
      yield upgradeStep(bytes?.toString() ?? line);
    }
  }
}

function upgradeHeader({ command, historyId, encryption: _, ...rest }: Header): string {
  return JSON.stringify({
    timelineId: historyId,
    leavesOutRelated: false,
    ...rest,
    command: command === "revert" ? "undo" : command,
    format: CURRENT_FORMAT,
  });
}

function upgradeStep(line: string): string {
  const { laterAuthor, ...rest } = parse<{ laterAuthor?: string }>(line) ?? {};
  return laterAuthor === undefined ? line : JSON.stringify({ ...rest, laterAuthors: [laterAuthor] });
}

async function cipherFor({ file, salt, check }: Encryption): Promise<FileCipher> {
  const derive = (secret: string, purpose: "key" | "check"): Buffer =>
    createHmac("sha256", secret).update(`${FORMAT} ${purpose} ${salt}`).digest();
  const secrets = (await readFile(file, "utf8").catch(() => "")).split("\n").map((line) => line.trim());
  const secret = secrets.find((each) => derive(each, "check").toString("hex") === check);
  if (secret !== undefined) return newFileCipher(derive(secret, "key"));
  throw new UsageError(
    `the plan is encrypted, and its key cannot be read from ${file}`,
    "put the key file of the archive from which the plan was made at that path",
  );
}

function parse<Content>(line: string): Content | undefined {
  try {
    return JSON.parse(line);
  } catch {
    return undefined;
  }
}
