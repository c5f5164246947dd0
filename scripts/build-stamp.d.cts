// Types of the exports of build-stamp.cjs that TypeScript code imports.

/** The files and folders that determine the build's output, relative to the repository's root. */
export const buildInputs: readonly string[];

/** Returns the SHA-256 of the names and contents of all build inputs under `root`, in hexadecimal. */
export function hashSources(root: string): string;

/** Returns true if `root` has a complete build of its current sources. */
export function isBuildCurrent(root: string): boolean;

/** Marks the build under `root` as complete and made from the sources with this hash, which was computed after `hashedAt`. */
export function writeBuildStamp(root: string, sourcesHash: string, hashedAt: Date): void;
