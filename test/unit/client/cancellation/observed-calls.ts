/** Reports each request and response of the gRPC calls to one port, whichever part of the client makes them. */

import { Channel, type StatusObject, status } from "@grpc/grpc-js";

/** A moment in the life of a call. "arrival" is just before the client sees a response, and "response" just after. */
export interface Step {
  readonly kind: "request" | "arrival" | "response";
  readonly method: string;
}

export class ObservedCalls {
  /** The calls that have not ended, with their methods. */
  readonly open = new Map<object, string>();
  /** If this returns "lose" for an arrival, the client sees a broken connection instead of the response. */
  onStep: (step: Step) => "lose" | undefined = () => undefined;
  readonly #createCall = Channel.prototype.createCall;

  constructor(port: string) {
    const observed = this;
    Channel.prototype.createCall = function (path, ...rest) {
      const call = observed.#createCall.call(this, path, ...rest);
      if (this.getTarget().endsWith(`:${port}`)) observed.#observe(call, path.split("/").at(-1)!);
      return call;
    };
  }

  /** True if a call that has one response is waiting for it. */
  get isWaiting(): boolean {
    return [...this.open.values()].some((method) => method !== "Watch" && method !== "LeaseKeepAlive");
  }

  restore(): void {
    Channel.prototype.createCall = this.#createCall;
  }

  #observe(call: ReturnType<Channel["createCall"]>, method: string): void {
    const { start, sendMessageWithContext } = call;
    const isStream = ["Watch", "LeaseKeepAlive", "Snapshot"].includes(method);
    let isLost = false;
    const deliver = (toClient: () => void, lose: () => void): void => {
      isLost = this.onStep({ kind: "arrival", method }) === "lose";
      if (isLost) lose();
      else toClient();
      this.onStep({ kind: "response", method });
    };
    call.sendMessageWithContext = (context, message) => {
      sendMessageWithContext.call(call, context, message);
      // An application cannot run while the client is sending.
      queueMicrotask(() => this.onStep({ kind: "request", method }));
    };
    call.start = (metadata, listener) => {
      this.open.set(call, method);
      const broken = { code: status.UNAVAILABLE, details: "Connection dropped" };
      start.call(call, metadata, {
        onReceiveMetadata: (received) => listener.onReceiveMetadata(received),
        onReceiveMessage: (message) => {
          if (!isStream) listener.onReceiveMessage(message);
          else if (!isLost)
            deliver(
              () => listener.onReceiveMessage(message),
              () => call.cancelWithStatus(broken.code, broken.details),
            );
        },
        onReceiveStatus: (received: StatusObject) => {
          this.open.delete(call);
          if (isStream) listener.onReceiveStatus(received);
          else
            deliver(
              () => listener.onReceiveStatus(received),
              () => listener.onReceiveStatus({ ...received, ...broken }),
            );
        },
      });
    };
  }
}
