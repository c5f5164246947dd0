/**
 * Checks the parts of a history that the order of revisions does not cover: lease existence, and errors about
 * compacted or future revisions.
 */

import type { ModelRequest, Operation } from "./history.ts";
import { describe } from "./revision-order.ts";
import { errorText } from "./store-state.ts";
import type { Violation } from "./violation.ts";

interface Interval {
  readonly callMs: number;
  readonly returnMs: number;
}

interface LeaseLife {
  readonly grants: (Interval & { readonly ttlSeconds: number; readonly isKnown: boolean })[];
  readonly revokes: (Interval & { readonly isKnown: boolean })[];
}

/**
 * Checks that every "lease not found", "lease exists", "compacted" and "future revision" error is justified,
 * and that requests which should have failed that way did.
 *
 * @param rateMax - Maximum speed of a member's clock relative to the clients' clock.
 */
export function checkRejections(operations: readonly Operation[], rateMax = 1): Violation[] {
  return [...checkLeases(operations, rateMax), ...checkRevisions(operations)];
}

function checkLeases(operations: readonly Operation[], rateMax: number): Violation[] {
  const violations: Violation[] = [];
  const lives = leaseLives(operations);
  const violate = (operation: Operation, why: string): void => {
    violations.push({ guarantee: "lease existence", detail: `${describe(operation)}, but ${why}` });
  };
  for (const operation of operations) {
    const { request, response, callMs, returnMs } = operation;
    if (response === undefined) continue;
    const error = response.kind === "rejected" ? response.error : undefined;
    const leases = leasesNamed(request, response.kind === "txn" ? response.succeeded : undefined);
    if (error === errorText.leaseNotFound) {
      const explained = leases.some((lease) => {
        const life = lives.get(lease);
        if (life === undefined || life.grants.every((grant) => grant.returnMs >= callMs)) return true;
        if (life.revokes.some((revoke) => revoke.callMs <= returnMs && !isSelf(revoke, operation)))
          return true;
        return life.grants.some((grant) => grant.callMs + (grant.ttlSeconds * 1000) / rateMax <= returnMs);
      });
      if (!explained) violate(operation, "the lease was granted and had neither expired nor been revoked");
    } else if (error === errorText.leaseExists) {
      const others = lives.get(leases[0]!)?.grants ?? [];
      if (!others.some((grant) => grant.callMs <= returnMs && !isSelf(grant, operation))) {
        violate(operation, "no other client granted it");
      }
    } else if (error === undefined && request.kind !== "leaseGrant") {
      for (const lease of leases) {
        const life = lives.get(lease);
        if (life === undefined || life.grants.every((grant) => grant.callMs > returnMs)) {
          violate(operation, `lease ${lease} was not granted yet`);
        }
        const isRevoked = life?.revokes.some(
          (revoke) =>
            revoke.isKnown &&
            revoke.returnMs < callMs &&
            life.grants.every((grant) => grant.returnMs < revoke.callMs || grant.callMs > returnMs),
        );
        if (isRevoked) violate(operation, `lease ${lease} had been revoked`);
      }
    }
  }
  return violations;
}

function checkRevisions(operations: readonly Operation[]): Violation[] {
  const violations: Violation[] = [];
  const compactions = operations.flatMap((operation) => {
    const { request, response } = operation;
    if (request.kind !== "compaction" || response?.kind === "rejected") return [];
    return [{ operation, revision: request.revision, isKnown: response !== undefined }];
  });
  const violate = (operation: Operation, why: string): void => {
    violations.push({
      guarantee: "compacted and future revisions",
      detail: `${describe(operation)}, but ${why}`,
    });
  };
  for (const operation of operations) {
    const { request, response, callMs, returnMs } = operation;
    if (response === undefined || (request.kind !== "range" && request.kind !== "compaction")) continue;
    const requested = request.revision;
    if (request.kind === "range" && requested === 0) continue;
    const isBeyond = (revision: number): boolean =>
      request.kind === "range" ? revision > requested : revision >= requested;
    const others = compactions.filter((compaction) => compaction.operation !== operation);
    if (response.kind !== "rejected") {
      const before = others.find(
        (other) => other.isKnown && other.operation.returnMs < callMs && isBeyond(other.revision),
      );
      if (before !== undefined) violate(operation, `${before.revision} was compacted by then`);
    } else if (response.error === errorText.compacted) {
      const cause = others.some((other) => other.operation.callMs <= returnMs && isBeyond(other.revision));
      if (!cause) violate(operation, "no client compacted that revision");
    } else if (response.error === errorText.futureRevision) {
      const seen = operations.find(
        (other) => other.returnMs < callMs && other.response !== undefined && revisionOf(other) >= requested,
      );
      if (seen !== undefined) violate(operation, `${describe(seen)} had seen it`);
    }
  }
  return violations;
}

function revisionOf({ response }: Operation): number {
  return response === undefined || response.kind === "rejected" ? 0 : response.revision;
}

function leaseLives(operations: readonly Operation[]): Map<string, LeaseLife> {
  const lives = new Map<string, LeaseLife>();
  for (const { request, response, callMs, returnMs } of operations) {
    if (request.kind !== "leaseGrant" && request.kind !== "leaseRevoke") continue;
    if (response?.kind === "rejected") continue;
    const life = lives.get(request.lease) ?? { grants: [], revokes: [] };
    lives.set(request.lease, life);
    const isKnown = response !== undefined;
    if (request.kind === "leaseGrant")
      life.grants.push({ callMs, returnMs, isKnown, ttlSeconds: request.ttlSeconds });
    else life.revokes.push({ callMs, returnMs, isKnown });
  }
  return lives;
}

function leasesNamed(request: ModelRequest, succeeded: boolean | undefined): string[] {
  if (request.kind === "leaseGrant" || request.kind === "leaseRevoke") return [request.lease];
  if (request.kind !== "txn") return [];
  const ran =
    succeeded === undefined
      ? [...request.success, ...request.failure]
      : succeeded
        ? request.success
        : request.failure;
  return ran.flatMap((operation) =>
    operation.kind === "put" && operation.lease !== "" ? [operation.lease] : [],
  );
}

function isSelf(interval: Interval, operation: Operation): boolean {
  return interval.callMs === operation.callMs && interval.returnMs === operation.returnMs;
}
