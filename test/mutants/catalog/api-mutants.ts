import type { Mutant } from "../mutant.ts";

/** What clients reach first: connections and requests, before anything is asked of the store. */
export const apiMutants: readonly Mutant[] = [
  {
    number: 601,
    rule: "clients leave descriptors for the member's files",
    file: "transport/connection-limiter.ts",
    from: "if (this.#count >= this.#countMax) {",
    to: "if (this.#count < 0) {",
  },
  {
    number: 602,
    rule: "a silent connection makes room for the next one",
    file: "transport/connection-limiter.ts",
    from: "if (!this.#closeSilent()) {",
    to: "if (this.#countMax > 0) {",
  },
  {
    number: 603,
    rule: "a listener that could not be made is made for a later request",
    file: "http/lazy-listener.ts",
    from: "if (making === own) making = undefined;",
    to: "",
  },
];
