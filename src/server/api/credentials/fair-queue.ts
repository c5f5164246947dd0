/**
 * A queue that serves groups of items in round-robin order, so that one busy client cannot starve the others.
 * Groups can be nested, for example by host, then user, then connection.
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
   * Adds an item to the round-robin queue. The array names the item's group at each level of nesting, such as
   * [address, user, connection]. It must have the same length for all items.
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
   * Removes and returns the next queued item from the group (such as a client) whose turn it is. The turn
   * lasts until that group is empty or `endTurn` is called.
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

  /** Moves a group of queued items, such as those of one client, to the back of the round-robin order. */
  endTurn([key, ...rest]: readonly string[]): void {
    // Groups are nested, such as [address, user, connection], and the move happens at every level.
    const group = key === undefined ? undefined : this.#groups.get(key);
    if (key === undefined || group === undefined) return;
    this.#groups.delete(key);
    this.#groups.set(key, group);
    group.endTurn(rest);
  }

  /**
   * Removes all queued items for which `matches` returns true. Appends them to the `removed` array and
   * returns that array.
   */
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
