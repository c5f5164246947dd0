/** The MetaStore release, which a test keeps equal to the version in package.json. */
export const PRODUCT_VERSION = "0.4.0";
