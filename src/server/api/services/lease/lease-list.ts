import { encodeLeaseLeasesResponse, type ResponseHeader } from "../../../../codec/index.ts";
import { type Clock, yieldToEventLoop } from "../../../../lib/clock.ts";
import type { AnswerParts } from "../shared/chunked-encoder.ts";
import type { Call, LongAnswers } from "../shared/large-response-queue.ts";

/** Ids encoded in one turn: a few milliseconds. */
const BITE_IDS = 2_000;

/**
 * Encodes what LeaseLeases answers, over many turns and once for all who share a listing (ServerNode.leases). Protobuf
 * lets a message be the encodings of its parts one after the other.
 */
export class LeaseListings {
  readonly #clock: Clock;
  readonly #long: LongAnswers;
  readonly #encoded = new WeakMap<readonly bigint[], Promise<Buffer>>();

  constructor(clock: Clock, long: LongAnswers) {
    this.#clock = clock;
    this.#long = long;
  }

  async encode(header: ResponseHeader, ids: readonly bigint[], call: Call): Promise<Buffer> {
    let leases = this.#encoded.get(ids);
    if (leases === undefined) {
      leases = this.#encodeInBites(ids);
      this.#encoded.set(ids, leases);
    }
    const parts = [encodeLeaseLeasesResponse({ header, leases: [] }), await leases];
    return ids.length <= BITE_IDS ? Buffer.concat(parts) : this.#long.make(() => inOwnTurn(parts), call);
  }

  async #encodeInBites(ids: readonly bigint[]): Promise<Buffer> {
    const parts: Buffer[] = [];
    for (let from = 0; from < ids.length; from += BITE_IDS) {
      if (from > 0) await yieldToEventLoop(this.#clock);
      const leases = ids.slice(from, from + BITE_IDS).map((id) => ({ id }));
      parts.push(encodeLeaseLeasesResponse({ header: undefined, leases }));
    }
    return Buffer.concat(parts);
  }
}

/** Hundreds who share a listing have a copy each. */
function* inOwnTurn(parts: Buffer[]): AnswerParts {
  yield;
  return parts;
}
