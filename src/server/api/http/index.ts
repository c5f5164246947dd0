/**
 * Public entry point of a member's HTTP/1.1 API, which includes health checks, metrics, the JSON gateway and
 * the REST API.
 */
export type { HttpAppOptions, MetricsPage } from "./app.ts";
export { type HttpAddress, HttpServer, type HttpServerOptions } from "./http-server.ts";
export { jsonBytesMax } from "./io/value-limit.ts";
export { lazyListener } from "./lazy-listener.ts";

/**
 * Imports the modules that depend on Express. Express is slow to load, so a member calls this only when it
 * has received an HTTP request.
 */
export const loadHttpApp = () => import("./app.ts");
