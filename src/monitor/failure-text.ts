import { plainText } from "./model/format.ts";

/** Of a member that may only be slow, or of a computer that is. */
export const lateText = "no answer in time";
const unconnectedText = "no connection in time";

export function isLateText(text: string | undefined): boolean {
  return text === lateText || text === unconnectedText;
}

const causes: readonly (readonly [RegExp, string])[] = [
  [/ECONNREFUSED/, "connection refused"],
  [/ENOTFOUND|Name resolution failed/, "unknown host name"],
  [/EAI_AGAIN/, "host name not resolved"],
  [/ECONNRESET|reset the call|Connection dropped/, "connection closed"],
  [/ETIMEDOUT|no connection within/, unconnectedText],
  [/EHOSTUNREACH|ENETUNREACH/, "no route to the host"],
];
const textLengthMax = 120;

/** Why a call failed, in the few words that a line has room for. */
export function failureText(error: Error): string {
  if ("code" in error && error.code === "DEADLINE_EXCEEDED") return lateText;
  for (const [pattern, text] of causes) if (pattern.test(error.message)) return text;
  return plainText(error.message.replace(/^etcdserver: /, "")).slice(0, textLengthMax);
}
