/** The independent record of one seed: every change under its keys, as a watch delivered it. */

import type { WatchEvent } from "../../../src/client/index.ts";

/** The state of a key that exists. */
export interface Content {
  readonly value: string;
  readonly hasLease: boolean;
  /** The ID of the lease, or 0. This field and the next are unknown for the input of an import. */
  readonly lease?: bigint;
  readonly createRevision?: number;
}

export function isSame(left: Content | undefined, right: Content | undefined): boolean {
  return left?.value === right?.value && left?.lease === right?.lease;
}

export interface Change {
  readonly key: string;
  readonly revision: number;
  /** The state after the change, or undefined for a deletion. */
  readonly content: Content | undefined;
}

/**
 * Each write of the other clients also changes a marker key in the same revision. Every revision without a
 * marker is therefore a write of the command under test.
 */
export class History {
  readonly markerPrefix: string;
  /** The latest revision that the watch has delivered. */
  revision = 0;
  /** The leases that have ended. Each has a marker, which is deleted with it. */
  readonly endedLeases = new Set<bigint | undefined>();
  readonly #changes = new Map<string, Change[]>();
  readonly #markedRevisions = new Set<number>();

  constructor(markerPrefix: string) {
    this.markerPrefix = markerPrefix;
  }

  add({ type, kv, revision }: WatchEvent): void {
    this.revision = revision;
    const key = kv.keyString();
    if (key.startsWith(this.markerPrefix)) {
      this.#markedRevisions.add(revision);
      if (type === "delete") this.endedLeases.add(BigInt(key.slice(this.markerPrefix.length)));
    } else {
      const { lease, createRevision } = kv;
      const content =
        type === "put" ? { value: kv.string(), hasLease: lease !== 0n, lease, createRevision } : undefined;
      this.#changes.set(key, [...this.#changesOf(key), { key, revision, content }]);
    }
  }

  /** Every key that has ever existed, except the markers. */
  get keys(): string[] {
    return [...this.#changes.keys()].sort();
  }

  stateAt(key: string, revision = this.revision): Content | undefined {
    return this.#changesOf(key).findLast((change) => change.revision <= revision)?.content;
  }

  /** Returns every state that a key had from revision `from` to revision `to`. */
  statesIn(key: string, from: number, to = this.revision): (Content | undefined)[] {
    const changes = this.#changesOf(key).filter(({ revision }) => revision > from && revision <= to);
    return [this.stateAt(key, from), ...changes.map(({ content }) => content)];
  }

  /** Returns the changes of a key by the other clients after revision `after`, up to revision `to`. */
  byOthers(key: string, after: number, to = this.revision): Change[] {
    return this.#changesOf(key).filter(
      ({ revision }) => revision > after && revision <= to && this.#markedRevisions.has(revision),
    );
  }

  byCommand(key: string): Change[] {
    return this.#changesOf(key).filter(({ revision }) => !this.#markedRevisions.has(revision));
  }

  /** Describes all changes of a key, for a failure report. */
  describe(key: string): string {
    const texts = this.#changesOf(key).map(({ revision, content }) => {
      const state =
        content === undefined
          ? "deleted"
          : content.value + (content.hasLease ? ` (lease ${content.lease})` : "");
      return `${revision} ${this.#markedRevisions.has(revision) ? "other" : "COMMAND"}: ${state}`;
    });
    return `[${texts.join(", ")}]`;
  }

  #changesOf(key: string): readonly Change[] {
    return this.#changes.get(key) ?? [];
  }
}
