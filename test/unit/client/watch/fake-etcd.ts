/** A model of etcd's history, reads and watches, with the faults of its old releases and of its gRPC proxy. */

import {
  decodeRangeRequest,
  decodeTxnRequest,
  type Event,
  encodeRangeResponse,
  encodeTxnResponse,
  eventType,
  type KeyValue,
  type RangeRequest,
  type WatchCreateRequest,
  type WatchId,
  watchFilter,
} from "../../../../src/codec/index.ts";
import { errorTable } from "../../../../src/lib/errors.ts";
import { Rejection, startFakeServer } from "../fake-server.ts";
import { isProxyTest, put, respond, scripted, statusOf, type WatchCall } from "../fake-watch.ts";

export interface Behaviour {
  readonly version: string;
  /** `early` responds to a progress request before the history, and `dropped` never responds. */
  readonly progress: "sound" | "early" | "dropped";
  /** A proxy loses the history after the first full batch, as if it had merged the watch with a current one. */
  readonly isProxy?: boolean;
}

type Range = Pick<RangeRequest, "key" | "rangeEnd">;

interface Watch {
  readonly call: WatchCall;
  readonly watchId: WatchId;
  readonly request: WatchCreateRequest;
  next: number;
}

const rejection = (name: keyof typeof errorTable) =>
  new Rejection(errorTable[name].grpc, errorTable[name].text);

const includes = ({ key, rangeEnd }: Range, each: string): boolean =>
  rangeEnd === "" ? each === key : each >= key && (rangeEnd === "\0" || each < rangeEnd);

export class FakeEtcd {
  revision = 1;
  compactRevision = 0;
  mayReadAllKeys = true;
  txnOpsMax = 128;
  /** The kinds of work that clients have caused besides their own watches. */
  readonly costs = new Set<"reads" | "all keys">();
  readonly #behaviour: Behaviour;
  readonly #events: Event[] = [];
  readonly #watches = new Set<Watch>();

  constructor(behaviour: Behaviour) {
    this.#behaviour = behaviour;
  }

  /** Commits one revision. A key with a leading minus sign is deleted. */
  write(...keys: string[]): number {
    this.revision++;
    for (const key of keys) {
      const type = key.startsWith("-") ? eventType.delete : eventType.put;
      this.#events.push({ ...put(key.replace(/^-/, ""), this.revision), type });
    }
    this.#sync();
    return this.revision;
  }

  async start(): Promise<string> {
    const unary = {
      "Maintenance/Status": () => statusOf(this.#behaviour.version),
      "KV/Range": (bytes: Buffer) => encodeRangeResponse(this.#range(decodeRangeRequest(bytes))),
      "KV/Txn": (bytes: Buffer) => {
        const { success } = decodeTxnRequest(bytes);
        if (success.length > this.txnOpsMax) throw rejection("tooManyOps");
        const responses = success.flatMap((each) =>
          each.case === "range" ? { case: each.case, response: this.#range(each.request) } : [],
        );
        return encodeTxnResponse({ header: this.#header, succeeded: true, responses });
      },
    };
    const watchCounts = new Map<WatchCall, number>();
    const watch = scripted((request, call) => {
      const { progress, isProxy } = this.#behaviour;
      if (isProxyTest(request)) {
        respond(call, 1, {
          watchId: -1,
          created: true,
          canceled: true,
          ...(isProxy && { header: undefined }),
        });
      } else if (request.case === "create") {
        const watchId = watchCounts.get(call) ?? 0;
        watchCounts.set(call, watchId + 1);
        this.#create(call, watchId, request.request);
      } else if (request.case === "cancel") {
        for (const each of this.#watches)
          if (each.call === call && each.watchId === request.watchId) this.#watches.delete(each);
      } else if (progress !== "dropped") {
        if (progress === "sound") this.#sync();
        respond(call, this.revision, { watchId: -1 });
      }
    });
    return (await startFakeServer({ unary, duplex: { "Watch/Watch": watch } })).endpoint;
  }

  get #header() {
    return { clusterId: 1n, memberId: 1n, revision: this.revision, raftTerm: 1 };
  }

  #create(call: WatchCall, watchId: WatchId, request: WatchCreateRequest): void {
    respond(call, this.revision, { watchId, created: true });
    const next = request.startRevision || this.revision + 1;
    const { compactRevision } = this;
    if (next < compactRevision) {
      respond(call, 0, { watchId, canceled: true, compactRevision });
      return;
    }
    if (request.key === "\0") this.costs.add("all keys");
    this.#watches.add({ call, watchId, request, next });
    // With early notifications, the history waits for the next read, so that a notification always overtakes it.
    if (this.#behaviour.progress !== "early" || request.key === "\0") this.#sync();
  }

  #sync(): void {
    for (const watch of this.#watches) {
      const { call, watchId, request } = watch;
      const due = this.#events.filter(({ kv }) => kv.modRevision >= watch.next && includes(request, kv.key));
      const revisions = [...Map.groupBy(due, ({ kv }) => kv.modRevision).values()];
      const isWanted = ({ type }: Event): boolean =>
        !request.filters.includes(type === eventType.put ? watchFilter.noPut : watchFilter.noDelete);
      watch.next = Math.max(watch.next, this.revision + 1);
      do {
        const events = revisions.splice(0, 1_000).flat().filter(isWanted);
        if (events.length > 0) respond(call, this.revision, { watchId, events });
      } while (revisions.length > 0 && !this.#behaviour.isProxy);
    }
  }

  #range(request: RangeRequest) {
    this.costs.add("reads");
    this.#sync();
    const revision = request.revision || this.revision;
    if (request.key === "\0" && !this.mayReadAllKeys) throw rejection("permissionDenied");
    if (revision > this.revision) throw rejection("futureRevision");
    if (revision < this.compactRevision) throw rejection("compacted");
    const state = new Map<string, KeyValue>();
    for (const { type, kv } of this.#events) {
      if (kv.modRevision > revision || !includes(request, kv.key)) continue;
      if (type === eventType.put) state.set(kv.key, kv);
      else state.delete(kv.key);
    }
    const kvs = [...state.values()].filter(
      (kv) => !request.countOnly && kv.modRevision >= request.minModRevision,
    );
    return { header: this.#header, kvs, more: false, count: state.size };
  }
}
