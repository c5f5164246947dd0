/**
 * A hierarchical round-robin queue. Each item belongs to a path of groups, such as address, user and connection. At every
 * level the groups take turns, so a group with many items delays each of its siblings by one turn only.
 */
export class FairQueue<T> {
  /**
   * The groups of queued items (such as one group per client address) in round-robin order, starting with the
   * group to serve next. No group is empty.
   */
  readonly #groups = new Map<string, FairQueue<T>>();
  readonly #items = new Set<T>();

  get isEmpty(): boolean {
    return this.#groups.size === 0 && this.#items.size === 0;
  }

  /**
   * Queues an item under a path of nested group names, such as [address, user, connection]. All paths in one
   * queue must have the same length.
   */
  add([key, ...rest]: readonly string[], item: T): void {
    if (key === undefined) {
      this.#items.add(item);
      return;
    }
    const group = this.#groups.get(key) ?? new FairQueue<T>();
    this.#groups.set(key, group);
    group.add(rest, item);
  }

  /**
   * Removes and returns the next item of the round-robin queue. The item's group keeps its turn until
   * `endTurn` is called or the group is empty.
   */
  take(): T | undefined {
    for (const [key, group] of this.#groups) {
      const item = group.take();
      if (group.isEmpty) this.#groups.delete(key);
      return item;
    }
    const [item] = this.#items;
    if (item !== undefined) this.#items.delete(item);
    return item;
  }

  /**
   * Ends the turn of the nested groups named by the path, such as [address, user, connection]. Each moves
   * behind its siblings in the round-robin order.
   */
  endTurn([key, ...rest]: readonly string[]): void {
    const group = key === undefined ? undefined : this.#groups.get(key);
    if (key === undefined || group === undefined) return;
    this.#groups.delete(key);
    this.#groups.set(key, group);
    group.endTurn(rest);
  }

  /** Removes the items that match and appends them to `removed`, which is returned. */
  remove(matches: (item: T) => boolean, removed: T[] = []): T[] {
    for (const item of this.#items) {
      if (!matches(item)) continue;
      this.#items.delete(item);
      removed.push(item);
    }
    for (const [key, group] of this.#groups) {
      group.remove(matches, removed);
      if (group.isEmpty) this.#groups.delete(key);
    }
    return removed;
  }
}
