import { decodeWatchRequest, type WatchCreateRequest, type WatchRequest } from "../../../../codec/index.ts";
import { type ByteString, EMPTY } from "../../../../lib/bytes.ts";
import { codeNameOf, RequestError } from "../../../../lib/errors.ts";
import { limits } from "../../../../lib/limits.ts";
import type { Caller } from "../../../auth/index.ts";
import type { WatchDelivery, WatchSink, WatchStream } from "../../../mvcc/index.ts";
import type { DuplexStream, MethodHandler } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { LongWatchResponses, WatchOutput } from "./watch-output.ts";
import { type PermittedCall, WatchPermissions } from "./watch-permissions.ts";
import { WatchResponseEncoder } from "./watch-response.ts";

/** etcdserverpb.Watch (semantics-watch-lease, part A). */
export function createWatchService(context: ServiceContext): Record<string, MethodHandler> {
  const encoder = new WatchResponseEncoder(context.node, context.requestBytesMax + limits.grpcOverheadBytes);
  const long = new LongWatchResponses(encoder, context.clock);
  const permissions = new WatchPermissions(context.node.authorizer.users, context.clock);
  return {
    Watch: {
      kind: "duplex",
      handle: (stream) => {
        const createOutput = (onRoom: () => void) => new WatchOutput(stream, encoder, long, onRoom);
        new WatchCall(stream, createOutput, context, permissions).open();
      },
    },
  };
}

/**
 * One Watch call: requests in, responses out, in the order of both. Responses to requests are never dropped;
 * instead no more requests are read while the peer does not take what it has asked for. Events wait in history,
 * not here: `send` tells the hub when enough is queued.
 */
class WatchCall implements WatchSink, PermittedCall {
  readonly #stream: DuplexStream;
  readonly #output: WatchOutput;
  readonly #context: ServiceContext;
  readonly #permissions: WatchPermissions;
  #watchers: WatchStream | undefined;
  /** Who has made the last of them. */
  #caller: Caller | undefined;
  /** Whether one may be made is being found out: the requests behind it wait. */
  #isDeciding = false;
  #stopRequiringLeader: (() => void) | undefined;
  #isOutputFull = false;
  #isInputPaused = false;

  constructor(
    stream: DuplexStream,
    createOutput: (onRoom: () => void) => WatchOutput,
    context: ServiceContext,
    permissions: WatchPermissions,
  ) {
    this.#permissions = permissions;
    this.#stream = stream;
    this.#output = createOutput(() => this.#goOn());
    this.#context = context;
  }

  open(): void {
    const stream = this.#stream;
    this.#stopRequiringLeader = this.#context.guard.checkStreamPreconditions(stream, () => this.#close());
    this.#watchers = this.#context.node.watchHub.openStream(this);
    this.#permissions.add(this);
    stream.context.onCancel(() => {
      this.#close();
      stream.end(new RequestError("watchCanceled"));
    });
    // The half-close is not listened for: the call goes on after it (A1).
    stream.onMessage((message) => this.#receive(message));
  }

  send(delivery: WatchDelivery): boolean {
    if (delivery.created) {
      const reason = delivery.cancelReason || undefined;
      this.#stream.context.audit?.finish({ code: delivery.canceled ? "InvalidArgument" : "OK", reason });
    }
    return this.#deliver(delivery);
  }

  #deliver(delivery: WatchDelivery): boolean {
    if (this.#output.send(delivery)) return true;
    this.#isOutputFull = true;
    return false;
  }

  #receive(message: Buffer): void {
    const watchers = this.#watchers;
    if (watchers === undefined) return;
    try {
      this.#route(decodeWatchRequest(message), watchers);
    } catch (error) {
      this.#close();
      throw error;
    }
    if (this.#output.isFull) {
      this.#isInputPaused = true;
      this.#stream.pause();
    }
  }

  /** A request without content is ignored (A1). */
  #route(request: WatchRequest, watchers: WatchStream): void {
    switch (request.case) {
      case "create":
        this.#create(request.request, watchers);
        break;
      case "cancel":
        watchers.cancel(request.watchId);
        break;
      case "progress":
        watchers.requestProgress();
        break;
      case undefined:
        break;
    }
  }

  #create(request: WatchCreateRequest, watchers: WatchStream): void {
    const { node, credentials } = this.#context;
    this.#stream.context.audit?.restart();
    this.#stream.context.audit?.setRequest(request);
    if (!node.authorizer.users.isEnabled) {
      watchers.create(request);
      return;
    }
    const range = { key: firstKey(request.key), rangeEnd: request.rangeEnd };
    this.#isDeciding = true;
    this.#isInputPaused = true;
    this.#stream.pause();
    Promise.resolve()
      .then(() =>
        credentials.authorize(
          this.#stream.context,
          (caller) => node.authorizer.assertRead(range, caller),
          (caller) => {
            this.#caller = caller;
            this.#watchers?.create(request);
          },
        ),
      )
      .catch((error: unknown) => this.#refuse(error))
      .finally(() => {
        this.#isDeciding = false;
        this.#readOn();
      });
  }

  /** The call goes on: others of its watchers may be permitted. */
  #refuse(error: unknown): void {
    if (this.#watchers === undefined) return;
    if (!(error instanceof RequestError)) {
      this.#close();
      this.#stream.end(error as Error);
      return;
    }
    const { currentRevision: revision } = this.#context.node.kv;
    const answer = { watchId: -1, created: true, canceled: true, cancelReason: reasonOf(error) };
    this.#stream.context.audit?.finish({ code: codeNameOf(error.grpc) });
    this.#deliver({ ...answer, revision, compactRevision: 0, events: [], fragment: false });
    // A full queue takes far more memory than the stream limit assumes, so a client without any permission must not fill it.
    if (this.#caller === undefined) this.#stream.pauseUntilSent?.();
  }

  async review(): Promise<void> {
    const { node, credentials } = this.#context;
    if (!node.authorizer.users.isEnabled) return;
    let refusal: RequestError | undefined;
    try {
      // They may be from before authentication was on.
      this.#caller ??= await credentials.identifyCaller(this.#stream.context);
    } catch (error) {
      refusal = error instanceof RequestError ? error : undefined;
    }
    const isAllowed = (key: ByteString, rangeEnd: ByteString): boolean => {
      try {
        node.authorizer.assertRead({ key, rangeEnd }, this.#caller);
        return true;
      } catch (error) {
        if (!(error instanceof RequestError)) throw error;
        refusal ??= error;
        return false;
      }
    };
    this.#watchers?.retain(isAllowed, () => reasonOf(refusal ?? new RequestError("permissionDenied")));
  }

  #close(): void {
    this.#permissions.delete(this);
    this.#stopRequiringLeader?.();
    this.#watchers?.close();
    this.#watchers = undefined;
    this.#output.close();
  }

  #goOn(): void {
    if (this.#isOutputFull) {
      this.#isOutputFull = false;
      this.#watchers?.resume();
    }
    this.#readOn();
  }

  #readOn(): void {
    if (!this.#isInputPaused || this.#isDeciding || this.#output.isFull) return;
    this.#isInputPaused = false;
    this.#stream.resume();
  }
}

/** An empty key stands for the first key there can be. */
function firstKey(key: ByteString): ByteString {
  return key === EMPTY ? ("\0" as ByteString) : key;
}

/** As Go's gRPC writes an error: its clients read the code out of it. */
function reasonOf({ grpc, message }: RequestError): string {
  return `rpc error: code = ${codeNameOf(grpc)} desc = ${message}`;
}
