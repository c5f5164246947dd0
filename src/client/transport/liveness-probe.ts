import { setImmediate as turn } from "node:timers/promises";

/** How often is looked whether something came, while a call is under way. */
const lookIntervalMs = 500;
/** After so many looks without a byte the server is asked for a sign of life. */
const quietLooksMax = 3;
/** How long the sign may take. */
export const signMsMax = 2_000;

/** What is asked of the connection. */
export interface LifeSigns {
  /** Whether a call is under way. */
  readonly isBusy: boolean;
  /** Bytes that came from the server so far. */
  readonly bytesRead: number;
  /** Asks the server something small; resolves when it has answered, or `signMsMax` later. */
  ask(): Promise<void>;
}

/**
 * Tells a server that has nothing to say from one that is gone without a word: paused, cut off, or behind a firewall
 * that forgot the connection. It takes less than the 5 s that callers wait by default. HTTP/2 pings could not do it in
 * time: etcd's servers close a connection that pings more often than every 5 s.
 */
export class LifeCheck {
  readonly #signs: LifeSigns;
  readonly #onSilence: () => void;
  #isOn = false;
  #bytesSeen = 0;
  /** Over all calls: each of them may end before its server can be called silent. */
  #quietLooks = 0;

  constructor(signs: LifeSigns, onSilence: () => void) {
    this.#signs = signs;
    this.#onSilence = onSilence;
  }

  /** Goes on for as long as calls are under way. */
  start(): void {
    if (this.#isOn) return;
    this.#isOn = true;
    this.#lookLater();
  }

  #lookLater(): void {
    setTimeout(() => void this.#look(), lookIntervalMs).unref();
  }

  async #look(): Promise<void> {
    if (this.#isQuiet() && this.#quietLooks >= quietLooksMax && this.#signs.isBusy) {
      await this.#signs.ask();
      // Where the event loop was blocked timers come first: what has arrived is read in this turn.
      await turn();
      if (this.#isQuiet()) this.#onSilence();
    }
    this.#isOn = this.#signs.isBusy;
    if (this.#isOn) this.#lookLater();
  }

  /** Whether nothing came since the last look. */
  #isQuiet(): boolean {
    const { bytesRead } = this.#signs;
    this.#quietLooks = bytesRead === this.#bytesSeen ? this.#quietLooks + 1 : 0;
    this.#bytesSeen = bytesRead;
    return this.#quietLooks > 0;
  }
}
