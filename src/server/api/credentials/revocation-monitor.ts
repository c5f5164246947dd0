/** Tells open calls that their token has been revoked. A stream or a waiting call presents its token only once. */

import type { AuthStore } from "../../auth/index.ts";

export class RevocationMonitor {
  readonly #users: AuthStore;
  readonly #listenersByTokenId = new Map<string, Set<() => void>>();

  constructor(users: AuthStore) {
    this.#users = users;
    users.onRevocation = () => this.#notify();
  }

  /**
   * Registers `listener` to run once when this member applies the revocation of a token, and so before it applies any later write.
   * An earlier revocation is ignored, because the check of the call's credentials reports it.
   *
   * @returns A function that unregisters the listener.
   */
  watch(tokenId: string, listener: () => void): () => void {
    if (this.#users.isTokenRevoked(tokenId)) return () => {};
    const listeners = this.#listenersByTokenId.getOrInsertComputed(tokenId, () => new Set());
    listeners.add(listener);
    return () => {
      if (listeners.delete(listener) && listeners.size === 0) this.#listenersByTokenId.delete(tokenId);
    };
  }

  #notify(): void {
    for (const [tokenId, listeners] of this.#listenersByTokenId) {
      if (!this.#users.isTokenRevoked(tokenId)) continue;
      const pending = [...listeners];
      listeners.clear();
      this.#listenersByTokenId.delete(tokenId);
      for (const listener of pending) listener();
    }
  }
}
