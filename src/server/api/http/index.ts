/** HTTP/1.1 of a member, over Express: health, version, metrics, and the plain key API. */
export type { HttpAppOptions, MetricsPage } from "./app.ts";
export type { CheckKind, HealthObserver } from "./health.ts";
export { type HttpAddress, HttpEndpoint, type HttpEndpointOptions } from "./http-server.ts";
export { type KeyOperationsOf, keyOperationsOf } from "./keys/authenticate.ts";
export type { PlainKeyOptions } from "./keys/key-routes.ts";
export { jsonBytesMax } from "./keys/value-limit.ts";
export { type LateListener, lateListener } from "./lazy-listener.ts";

/** The part of this folder that needs Express, which takes a sixth of a member's start: loaded beside its first work. */
export const loadHttpApp = () => import("./app.ts");
