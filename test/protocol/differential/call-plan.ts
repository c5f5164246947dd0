/**
 * The description of one call in the differential test. The same plan is executed against both transports.
 */

/** One action of the client during a call. A step that waits ends early if the call ends. */
export type Step =
  /** Sends request bytes, one DATA frame per piece. */
  | { readonly do: "send"; readonly pieces: readonly Buffer[] }
  /** Sends the last bytes with END_STREAM, or an empty DATA frame if there are none. */
  | { readonly do: "finish"; readonly bytes?: Buffer }
  | { readonly do: "reset"; readonly code: number }
  /** Waits until `count` response messages have arrived. */
  | { readonly do: "await messages"; readonly count: number }
  /** Waits until the handler records an event that begins with `starts`. */
  | { readonly do: "await event"; readonly starts: string }
  /**
   * Makes a separate unary call on the same connection. If it succeeds, waits until this call has received
   * `count` messages.
   */
  | { readonly do: "side call"; readonly path: string; readonly body: Buffer; readonly count: number }
  /** Starts reading the response. A plan without this step reads from the beginning. */
  | { readonly do: "read" };

interface ClusterPoint {
  readonly name: string;
  readonly path: string;
  /**
   * Whether the call uses the store. Such calls run sequentially, so that both stores go through the same
   * states.
   */
  readonly usesStore: boolean;
  /**
   * Whether the call races with its cancellation. A handler that was never called then counts as equal to a
   * cancelled one.
   */
  readonly isRace: boolean;
}

/** A call made with a plain HTTP/2 client. */
export interface RawPlan extends ClusterPoint {
  readonly via: "http2";
  readonly headers: Readonly<Record<string, string | readonly string[]>>;
  readonly steps: readonly Step[];
  /** Whether the call needs its own connection, because it may close the connection or exhaust its window. */
  readonly needsOwnConnection: boolean;
  /** Whether the response depends on the time. Only the lengths of its messages are then compared. */
  readonly isTimeDependent: boolean;
}

/** A call made with the `@grpc/grpc-js` client. */
export interface ClientPlan extends ClusterPoint {
  readonly via: "grpc-js";
  readonly kind: "unary" | "serverStream" | "duplex";
  readonly metadata: readonly (readonly [key: string, value: string])[];
  readonly messages: readonly Buffer[];
  readonly deadlineMs: number | undefined;
  /** The call is cancelled once the handler records an event that begins with this text. */
  readonly cancelAt: string | undefined;
}

export type CallPlan = RawPlan | ClientPlan;

export function printedPlan(plan: CallPlan): string {
  return JSON.stringify(plan, (_key, value: unknown) => {
    if (typeof value === "string" && value.length > 120) return `${value.slice(0, 100)}… (${value.length})`;
    if (typeof value !== "object" || value === null || !("type" in value) || value.type !== "Buffer")
      return value;
    const bytes = Buffer.from((value as unknown as { data: number[] }).data);
    return bytes.length > 64
      ? `${bytes.toString("hex", 0, 48)}… (${bytes.length} bytes)`
      : bytes.toString("hex");
  });
}
