/**
 * A seeded pseudo-random number generator for values that need not be secret, such as election timeouts and
 * jitter. For secrets, use lib/secure-random.ts.
 */
export interface Prng {
  /** Returns an integer in [0, bound). */
  below(bound: number): number;
}

/** Creates a splitmix32 generator. It is fast, and its quality is sufficient for jitter and tests. */
export function createPrng(seed: number): Prng {
  let state = seed >>> 0;
  const next = (): number => {
    state = (state + 0x9e3779b9) >>> 0;
    let z = state;
    z = Math.imul(z ^ (z >>> 16), 0x21f0aaad);
    z = Math.imul(z ^ (z >>> 15), 0x735a2d97);
    return (z ^ (z >>> 15)) >>> 0;
  };
  return { below: (bound) => Math.floor((next() / 0x1_0000_0000) * bound) };
}
