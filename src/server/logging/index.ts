/** The server log and the audit log. See ../DESIGN.md. */
export { AuditLog } from "./audit-log.ts";
export { createServerLog, type ServerLog, type ServerLogOptions } from "./logger.ts";
