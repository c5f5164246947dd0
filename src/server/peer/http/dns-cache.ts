import { type LookupAddress, type LookupOptions, lookup } from "node:dns";
import { isIP, type LookupFunction } from "node:net";
import { type Clock, SystemClock, type Timer } from "../../../lib/clock.ts";

type LookupDone = (error: NodeJS.ErrnoException | null, addresses: LookupAddress[]) => void;
export type LookupAll = (hostname: string, options: LookupOptions & { all: true }, done: LookupDone) => void;

/**
 * The system looks names up on threads of the pool that also writes the log, and a name server that is away holds each for
 * many seconds. libuv gives lookups half of the pool, so the disk is safe; these bounds keep names that hang from holding
 * up the others. Few lookups run at a time, and one serves all who ask for the same name.
 */
const LOOKUPS_AT_A_TIME = 2;
/** A lookup that takes longer hangs: others may begin beside it, up to so many in all ... */
const HANGING_MS = 500;
const RUNNING_MAX = 4;
/** ... and from then on only one of the names that hang is looked up at a time. */
const HANGING_AT_A_TIME = 1;
/** Who asks waits this long for news where addresses are known from before, and else until the lookup is given up. */
const PATIENCE_MS = 100;
const TIMEOUT_MS = 4_000;
/** Names of which the last addresses are kept: more than a cluster has members. */
const KNOWN_MAX = 256;

interface Asker {
  readonly done: LookupDone;
  readonly timer: Timer;
}

interface Waiting {
  readonly hostname: string;
  readonly askers: Set<Asker>;
  isHanging: boolean;
}

/** Looks host names up for connections: net.connect's `lookup` is `lookup` of this. */
export class HostLookup {
  readonly #lookupAll: LookupAll;
  readonly #clock: Clock;
  readonly #running = new Map<string, Waiting>();
  readonly #queue = new Map<string, Waiting>();
  /** The last good addresses. */
  readonly #known = new Map<string, LookupAddress[]>();
  /** Names whose last lookup took too long. */
  readonly #slow = new Set<string>();

  /** `lookupAll` is for tests; the system's otherwise. */
  constructor(lookupAll: LookupAll = lookup, clock: Clock = new SystemClock()) {
    this.#lookupAll = lookupAll;
    this.#clock = clock;
  }

  readonly lookup: LookupFunction = (hostname, options, done) => {
    this.#ask(hostname, (error, addresses) => {
      const family = options.family === 4 || options.family === "IPv4" ? 4 : options.family === 6 ? 6 : 0;
      const fitting = addresses.filter((each) => family === 0 || each.family === family);
      const [first] = fitting;
      if (error !== null || first === undefined) {
        done(error ?? failure("ENOTFOUND", `no address of ${hostname}`), "", 0);
      } else if (options.all === true) done(null, fitting);
      else done(null, first.address, first.family);
    });
  };

  /** The address to listen on: of a name with several, an IPv4 one, as Go's listeners choose. */
  bindAddress(host: string): Promise<string> {
    if (isIP(host) !== 0) return Promise.resolve(host);
    return new Promise((resolve, reject) => {
      this.#ask(host, (error, addresses) => {
        const chosen = addresses.find(({ family }) => family === 4) ?? addresses[0];
        if (error !== null || chosen === undefined) reject(error ?? new Error(`no address of ${host}`));
        else resolve(chosen.address);
      });
    });
  }

  #ask(hostname: string, done: LookupDone): void {
    let waiting = this.#running.get(hostname) ?? this.#queue.get(hostname);
    if (waiting === undefined) {
      waiting = { hostname, askers: new Set(), isHanging: false };
      this.#queue.set(hostname, waiting);
    }
    const { askers } = waiting;
    const asker: Asker = {
      done,
      timer: this.#clock.after(this.#known.has(hostname) ? PATIENCE_MS : TIMEOUT_MS, () => {
        askers.delete(asker);
        this.#answer(hostname, done, failure("ETIMEOUT", `looking up ${hostname} takes too long`), []);
      }),
    };
    askers.add(asker);
    this.#next();
  }

  /** Without news the last good addresses do: the host is probably still there. That a name is gone is news. */
  #answer(
    hostname: string,
    done: LookupDone,
    error: NodeJS.ErrnoException | null,
    addresses: LookupAddress[],
  ): void {
    const known = error === null || error.code === "ENOTFOUND" ? undefined : this.#known.get(hostname);
    if (known === undefined) done(error, addresses);
    else done(null, known);
  }

  #next(): void {
    for (const waiting of this.#queue.values()) {
      const running = [...this.#running.values()];
      const timely = running.filter(({ isHanging }) => !isHanging).length;
      if (timely >= LOOKUPS_AT_A_TIME || running.length >= RUNNING_MAX) return;
      const slow = running.filter(({ hostname }) => this.#slow.has(hostname)).length;
      if (this.#slow.has(waiting.hostname) && slow >= HANGING_AT_A_TIME) continue;
      this.#queue.delete(waiting.hostname);
      this.#begin(waiting);
    }
  }

  #begin(waiting: Waiting): void {
    const { hostname, askers } = waiting;
    this.#running.set(hostname, waiting);
    const hanging = this.#clock.after(HANGING_MS, () => {
      waiting.isHanging = true;
      this.#slow.add(hostname);
      this.#next();
    });
    this.#lookupAll(hostname, { all: true }, (error, addresses) => {
      hanging.cancel();
      this.#running.delete(hostname);
      if (!waiting.isHanging) this.#slow.delete(hostname);
      if (error === null && addresses.length > 0) this.#remember(hostname, addresses);
      for (const { done, timer } of askers) {
        timer.cancel();
        this.#answer(hostname, done, error, error === null ? addresses : []);
      }
      this.#next();
    });
  }

  #remember(hostname: string, addresses: LookupAddress[]): void {
    if (this.#known.size >= KNOWN_MAX) this.#known.clear();
    if (this.#slow.size >= KNOWN_MAX) this.#slow.clear();
    this.#known.set(hostname, addresses);
  }
}

function failure(code: string, text: string): NodeJS.ErrnoException {
  return Object.assign(new Error(text), { code });
}
