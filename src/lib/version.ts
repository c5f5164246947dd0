/** The MetaStore release, which a test keeps equal to the version in package.json. */
export const PRODUCT_VERSION = "0.2.0";

/** Returns the reason why this release cannot read stored data that has a higher format number than it knows. */
export function needsLaterRelease(format: number | string): string {
  return `it has format ${format}, which only a release after MetaStore ${PRODUCT_VERSION} reads`;
}
