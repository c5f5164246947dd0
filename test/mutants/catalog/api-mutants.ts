import type { Mutant } from "../mutant.ts";

/** Mutants of client connection handling. */
export const apiMutants: readonly Mutant[] = [
  {
    number: 601,
    rule: "client connections are limited, so that file descriptors remain for the member's files",
    file: "transport/connection-limiter.ts",
    from: "if (this.#count >= this.#countMax) {",
    to: "if (this.#count < 0) {",
  },
  {
    number: 602,
    rule: "at the connection limit, a silent connection is closed to admit a new one",
    file: "transport/connection-limiter.ts",
    from: "if (!this.#closeSilent()) {",
    to: "if (this.#countMax > 0) {",
  },
  {
    number: 603,
    rule: "if creating an HTTP request listener fails, the next request tries again",
    file: "http/lazy-listener.ts",
    from: "if (creating === attempt) creating = undefined;",
    to: "",
  },
];
