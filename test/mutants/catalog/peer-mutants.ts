import type { Mutant } from "../mutant.ts";

/** Mutants of the admission rules for peer connections. */
export const peerMutants: readonly Mutant[] = [
  {
    number: 701,
    rule: "a peer that is missing from a replayed membership is not treated as departed",
    file: "admission/admission.ts",
    from: "const dropped = all.filter((id) => status.isRemoved(id));",
    to: `const dropped = all.filter((id) => status.isRemoved(id) || (this.#known.has(id) && !ids.includes(id)));
    const check = this.checkRequest.bind(this);
    if (dropped.length > 0) {
      this.checkRequest = (peer, credential) =>
        dropped.includes(peer.from) && !this.#known.has(peer.from) && !this.#options.status().isRemoved(peer.from)
          ? { isAdmitted: false, rule: "unknown-member", status: 404, message: "departed", stop: undefined }
          : check(peer, credential);
    }`,
  },
  {
    number: 702,
    rule: "a client certificate is never admitted",
    file: "admission/admission.ts",
    from: 'credential === "client" || ',
    to: "",
  },
  {
    number: 703,
    rule: "only a verified member can make this member stop",
    file: "admission/admission.ts",
    from: 'if (!context.isKnown || context.credential !== "member") return undefined;',
    to: "",
  },
  {
    number: 704,
    rule: "the only voter stops if its cluster has grown without it",
    file: "admission/admission.ts",
    from: "rejects: isSuperseded,",
    to: "rejects: () => false,",
  },
];
