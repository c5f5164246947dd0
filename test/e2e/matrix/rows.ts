/** The configurations of the matrix. Every pair of values of two dimensions occurs in at least one row. */

export const dimensions = {
  engine: ["memory", "rocksdb"],
  hasWalDir: [false, true],
  hasTls: [false, true],
  auth: ["none", "simple", "jwt"],
  size: [1, 3],
} as const;

export type Row = { readonly [Name in keyof typeof dimensions]: (typeof dimensions)[Name][number] };

/** The CI tier runs only the first row. */
export const rows: readonly Row[] = [
  { engine: "rocksdb", hasWalDir: true, hasTls: true, auth: "jwt", size: 1 },
  { engine: "memory", hasWalDir: false, hasTls: false, auth: "jwt", size: 3 },
  { engine: "rocksdb", hasWalDir: true, hasTls: false, auth: "simple", size: 3 },
  { engine: "memory", hasWalDir: false, hasTls: true, auth: "simple", size: 1 },
  { engine: "rocksdb", hasWalDir: false, hasTls: false, auth: "none", size: 1 },
  { engine: "memory", hasWalDir: true, hasTls: true, auth: "none", size: 3 },
];

export function describeRow({ engine, hasWalDir, hasTls, auth, size }: Row): string {
  return [
    size === 1 ? "one member" : `${size} members`,
    engine,
    hasWalDir ? "--wal-dir" : "no --wal-dir",
    hasTls ? "TLS" : "no TLS",
    auth === "none" ? "no authentication" : `${auth} tokens`,
  ].join(", ");
}
