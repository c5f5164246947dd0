/**
 * A Node.js client for MetaStore and any other server that implements the etcd v3 API. Start with
 * {@link connect}.
 *
 * @packageDocumentation
 */
export * from "./client/index.ts";
