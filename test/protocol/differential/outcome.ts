/** The observable outcome of a call, and the field-by-field comparison of two outcomes. */

import type { CallPlan } from "./call-plan.ts";
import { BLOCKED, type CallRecord, type HandlerView } from "./call-records.ts";

/** Everything that the client and the handler observed of one call. */
export interface Outcome {
  /** The client's observations by field name. */
  readonly caller: Readonly<Record<string, unknown>>;
  readonly handler: HandlerView | "not called" | "not called, or cancelled";
}

export function handlerOutcome(plan: CallPlan, record: CallRecord | undefined): Outcome["handler"] {
  if (plan.isRace && (record === undefined || record.context.isCancelled)) {
    return "not called, or cancelled";
  }
  if (record === undefined) return "not called";
  const view = record.view();
  const events = view.events.filter((event) => event !== BLOCKED);
  if (!record.isOver) events.push("never ended");
  if (record.context.isCancelled !== events.includes("cancelled")) {
    events.push(`isCancelled is ${record.context.isCancelled}`);
  }
  // A client sends the remaining time, which varies.
  const metadata =
    plan.via === "grpc-js"
      ? view.metadata.map((line) => line.replace(/^grpc-timeout: .*/, "grpc-timeout: counted down"))
      : view.metadata;
  return { ...view, metadata, events };
}

export interface Difference {
  readonly field: string;
  readonly left: string;
  readonly right: string;
}

export function differencesOf(left: Outcome, right: Outcome): Difference[] {
  const [a, b] = [flattened(left), flattened(right)];
  return [...new Set([...a.keys(), ...b.keys()])]
    .filter((field) => a.get(field) !== b.get(field))
    .map((field) => ({ field, left: a.get(field) ?? "(nothing)", right: b.get(field) ?? "(nothing)" }));
}

function flattened(outcome: Outcome): Map<string, string> {
  const fields = new Map<string, string>();
  for (const [name, value] of Object.entries(outcome.caller)) {
    if (value !== undefined) fields.set(`caller.${name}`, JSON.stringify(value));
  }
  if (typeof outcome.handler === "string") fields.set("handler", outcome.handler);
  else {
    for (const [name, value] of Object.entries(outcome.handler)) {
      fields.set(`handler.${name}`, JSON.stringify(value));
    }
  }
  return fields;
}

/** Returns the percent-decoded text of a `grpc-message`. */
export function decodedText(value: unknown): string {
  const text = String(value);
  try {
    return decodeURIComponent(text);
  } catch {
    return `not percent-encoded UTF-8: ${text}`;
  }
}
