/** The log for people and machines. */
export { AuditLog } from "./audit-log.ts";
export { createServerLog, type ServerLog } from "./logger.ts";
