/**
 * Implements etcd's health endpoints `/health`, `/livez` and `/readyz`, with the same checks and response
 * formats (etcd's server/etcdserver/api/etcdhttp/health.go).
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import { alarmType, createRangeRequest } from "../../../codec/index.ts";
import { diskStallText } from "../../../lib/api/member-sample.ts";
import { grpcCode, StatusError } from "../../../lib/errors.ts";
import { isException } from "../../../lib/exceptions/connection-boundary.ts";
import type { Logger } from "../../../lib/logger.ts";
import type { Metrics } from "../../../lib/metrics/metrics.ts";
import type { MemberNode } from "../../node/index.ts";
import { sendBody, sendPlainError } from "./errors.ts";

/** Limits on the unknown check names that one request, which may be anonymous, copies into the log. */
const LOGGED_NAMES_MAX = 4;
const LOGGED_NAME_LENGTH_MAX = 64;

export type CheckKind = "livez" | "readyz";

interface Check {
  readonly name: string;
  /** Runs this health check. If the check fails, the promise rejects with an error that gives the reason. */
  readonly run: () => Promise<void>;
}

export interface HealthChecks {
  /** Serves GET /health. */
  serveHealth(query: URLSearchParams, res: ServerResponse): Promise<void>;
  /** Serves GET /livez by running the liveness checks, or GET /readyz by running the readiness checks. */
  serveRoot(kind: CheckKind, query: URLSearchParams, res: ServerResponse): Promise<void>;
  /**
   * Serves GET /livez/NAME or GET /readyz/NAME. Returns false, without responding, if there is no such check.
   */
  serveSingle(kind: CheckKind, name: string, query: URLSearchParams, res: ServerResponse): Promise<boolean>;
}

export function createHealthChecks(node: MemberNode, metrics: Metrics, log: Logger): HealthChecks {
  const checks = checksOf(node);
  const successes = metrics.counter(
    "etcd_server_health_success",
    "Number of /health requests that reported the member as healthy.",
  );
  const failures = metrics.counter(
    "etcd_server_health_failures",
    "Number of /health requests that reported the member as unhealthy.",
  );
  const latestResults = metrics.gaugeFamily(
    "etcd_server_healthcheck",
    "Latest result of each /livez and /readyz check: 1 if it passed, 0 if it failed.",
    ["type", "name"],
  );
  const results = metrics.counterFamily(
    "etcd_server_healthchecks_total",
    "Number of /livez and /readyz checks, by result.",
    ["type", "name", "status"],
  );

  async function runChecks(
    kind: CheckKind,
    selected: readonly Check[],
    excluded: ReadonlySet<string>,
    isVerbose: boolean,
    res: ServerResponse,
  ): Promise<void> {
    const { failed, lines } = await outcomeOf(selected, excluded, (name, passed) => {
      latestResults({ type: kind, name }).value = passed ? 1 : 0;
      results({ type: kind, name, status: passed ? "success" : "error" }).value++;
    });
    if (failed.length > 0) {
      log.warn("health check failed", { path: `/${kind}`, checks: failed, output: lines });
      sendPlainError(res, 503, lines.trimEnd());
      return;
    }
    res.setHeader("X-Content-Type-Options", "nosniff");
    sendBody(res, "text/plain; charset=utf-8", isVerbose ? `${lines}ok\n` : "ok\n");
  }

  return {
    async serveHealth(query, res) {
      const reason = await unhealthyReason(node, query);
      (reason === undefined ? successes : failures).value++;
      if (reason === undefined) {
        sendBody(res, "text/plain; charset=utf-8", JSON.stringify({ health: "true", reason: "" }));
        return;
      }
      log.warn("serving /health false", { reason });
      sendPlainError(res, 503, JSON.stringify({ health: "false", reason }));
    },

    async serveRoot(kind, query, res) {
      const excluded = new Set(query.getAll("exclude").filter((name) => name !== ""));
      const unknown = [...excluded].filter((name) => !checks[kind].some((check) => check.name === name));
      if (unknown.length > 0)
        log.warn("ignoring unknown health check names in the request's ?exclude= parameter", {
          path: `/${kind}`,
          count: unknown.length,
          unknown: unknown.slice(0, LOGGED_NAMES_MAX).map((name) => name.slice(0, LOGGED_NAME_LENGTH_MAX)),
        });
      await runChecks(kind, checks[kind], excluded, query.has("verbose"), res);
    },

    async serveSingle(kind, name, query, res) {
      const check = checks[kind].find((candidate) => candidate.name === name);
      if (check === undefined) return false;
      await runChecks(kind, [check], new Set(), query.has("verbose"), res);
      return true;
    },
  };
}

function checksOf(node: MemberNode): Record<CheckKind, readonly Check[]> {
  return {
    livez: [
      {
        name: "serializable_read",
        run: async () => {
          // A member that loads a snapshot serves no reads, but restarting it would only start the load again.
          if (!node.state.isReleased) await readLocal(node);
        },
      },
    ],
    readyz: [
      {
        name: "data_corruption",
        run: async () => {
          const isCorrupt = node.state.alarms.list().some(({ alarm }) => alarm === alarmType.corrupt);
          if (isCorrupt) throw new StatusError(grpcCode.dataLoss, "alarm activated: CORRUPT");
        },
      },
      {
        name: "serializable_read",
        run: async () => {
          assertDiskProgress(node);
          await readLocal(node);
        },
      },
      {
        name: "linearizable_read",
        run: async () => {
          assertDiskProgress(node);
          await node.reads.waitForReadIndex();
          await readLocal(node);
        },
      },
      {
        name: "non_learner",
        run: async () => {
          if (node.isLearner) throw new StatusError(grpcCode.failedPrecondition, "not supported for learner");
        },
      },
    ],
  };
}

/**
 * Runs health checks one after another. Returns the names of the failed checks, and a text report in etcd's
 * format with one line per check.
 */
async function outcomeOf(
  checks: readonly Check[],
  excluded: ReadonlySet<string>,
  onRun: (name: string, passed: boolean) => void,
): Promise<{ readonly failed: readonly string[]; readonly lines: string }> {
  const failed: string[] = [];
  let lines = "";
  for (const { name, run } of checks) {
    if (excluded.has(name)) {
      lines += `[+]${name} excluded: ok\n`;
      continue;
    }
    const reason = await failureOf(run);
    onRun(name, reason === undefined);
    if (reason === undefined) {
      lines += `[+]${name} ok\n`;
    } else {
      failed.push(name);
      lines += `[-]${name} failed: ${reason}\n`;
    }
  }
  return { failed, lines };
}

/** Returns true for a GET request. For any other method, responds with 405 as etcd does and returns false. */
export function isGet(req: IncomingMessage, res: ServerResponse): boolean {
  if (req.method === "GET") return true;
  res.setHeader("Allow", "GET");
  sendPlainError(res, 405, "Method Not Allowed");
  return false;
}

async function unhealthyReason(node: MemberNode, query: URLSearchParams): Promise<string | undefined> {
  const excluded = new Set(query.getAll("exclude"));
  for (const { alarm } of node.state.alarms.list()) {
    const name =
      alarm === alarmType.noSpace ? "NOSPACE" : alarm === alarmType.corrupt ? "CORRUPT" : "UNKNOWN";
    if (!excluded.has(name)) return `ALARM ${name}`;
  }
  const isSerializable = query.get("serializable") === "true";
  if (!isSerializable && node.diskStall !== undefined) return diskStallText(node.diskStall);
  if (!isSerializable && node.leaderId === 0n) return "RAFT NO LEADER";
  // No extra timeout is needed: the member's request timeout applies to the read, and the probe has its own
  // deadline.
  const failure = await failureOf(async () => {
    if (!isSerializable) await node.reads.waitForReadIndex();
    await readLocal(node);
  });
  return failure === undefined ? undefined : `RANGE ERROR:${failure}`;
}

async function failureOf(run: () => Promise<void>): Promise<string | undefined> {
  try {
    await run();
    return undefined;
  } catch (error) {
    if (isException(error)) throw error;
    return error instanceof Error ? error.message : String(error);
  }
}

/** Throws if the disk has stalled. A read would not show that, because it either needs no disk or hangs too. */
function assertDiskProgress({ diskStall }: MemberNode): void {
  if (diskStall !== undefined) throw new StatusError(grpcCode.unavailable, diskStallText(diskStall));
}

async function readLocal(node: MemberNode): Promise<void> {
  await node.kv.range(createRangeRequest({ limit: 1, serializable: true, keysOnly: true }));
}
