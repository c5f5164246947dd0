import { jsonPieces } from "../../../../codec/index.ts";
import type { Clock } from "../../../../lib/clock.ts";
import { answerTurns } from "./yield-queue.ts";

/** So much is made in one turn: a few milliseconds where it is keys of a few bytes. */
const TURN_LENGTH = 1 << 15;

/**
 * The JSON of a message of any length, made over many turns where it is long; some of it when `isWanted` has said no. Rejects with
 * DecodeError.
 */
export async function longJson(
  type: string,
  message: Buffer,
  clock: Clock,
  isWanted = (): boolean => true,
): Promise<Buffer> {
  const parts: Buffer[] = [];
  let text = "";
  for (const piece of jsonPieces(type, message)) {
    text += piece;
    if (text.length < TURN_LENGTH) continue;
    parts.push(Buffer.from(text));
    text = "";
    await answerTurns.next(clock);
    if (!isWanted()) break;
  }
  parts.push(Buffer.from(text));
  return Buffer.concat(parts);
}
