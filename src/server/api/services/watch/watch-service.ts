/**
 * Implements the `etcdserverpb.Watch` gRPC service. It connects each bidirectional stream to the code that
 * delivers key changes to watchers (src/server/watch).
 */

import type { WatchCreateRequest, WatchRequest } from "../../../../codec/index.ts";
import { type ByteString, EMPTY } from "../../../../lib/bytes.ts";
import { codeNameOf, type ErrorName, grpcCode, RequestError, StatusError } from "../../../../lib/errors.ts";
import type { Caller } from "../../../auth/index.ts";
import type { WatchDelivery, WatchSink, WatchStream } from "../../../mvcc/index.ts";
import type { Handlers } from "../../dispatch/rpc-table.ts";
import type { Operations } from "../../operations.ts";
import type { DuplexStream } from "../../transport/transport.ts";
import type { ServiceContext } from "../shared/service-context.ts";
import { LongWatchResponseQueue, WatchOutput } from "./watch-output.ts";
import type { PermittedCall, WatchPermissions } from "./watch-permissions.ts";
import { WatchResponseEncoder } from "./watch-response.ts";

/** The rejections that a client with a valid password avoids by getting a new token. */
const staleCredentialErrors: readonly ErrorName[] = ["userEmpty", "authTokenInvalid", "authRevisionOld"];

const staleStreamText =
  "etcdserver: the credentials of this watch stream are missing or no longer valid; authenticate and open a new stream";
const deniedStreamText =
  "etcdserver: permission denied for a watcher of this stream; open a new stream for the others";

/** Creates the handler of the Watch service. */
export function createWatchService(context: ServiceContext): Handlers<"etcdserverpb.Watch"> {
  const encoder = new WatchResponseEncoder(context.node, context.config.messageBytesMax);
  const longResponses = new LongWatchResponseQueue(encoder, context.memory);
  return {
    Watch: (stream, decode) => {
      const createOutput = (onWritable: () => void) =>
        new WatchOutput(stream, encoder, longResponses, onWritable);
      const call = new WatchCall(stream, createOutput, context.operations);
      call.open();
      // As in etcd, the call continues after the client half-closes, so there is no listener for that.
      stream.onMessage((message) => {
        try {
          call.receive(decode(message));
        } catch (error) {
          call.close();
          throw error;
        }
      });
    },
  };
}

/** The parts of a stream that a `WatchCall` uses. The REST API supplies them without a gRPC stream. */
export type WatchClient = Pick<DuplexStream, "context" | "end" | "pause" | "resume" | "pauseUntilSent">;
export type WatchResponses = Pick<WatchOutput, "send" | "isFull" | "close">;

/**
 * Serves one Watch stream. If the client reads too slowly, the server stops sending events and reading
 * requests until the client catches up.
 */
export class WatchCall implements WatchSink, PermittedCall {
  // Undelivered events stay in the store's history. If they are compacted before delivery resumes, the
  // watcher is cancelled.

  readonly #stream: WatchClient;
  readonly #output: WatchResponses;
  readonly #operations: Operations;
  readonly #permissions: WatchPermissions;
  #watchers: WatchStream | undefined;
  /**
   * The user who opened this Watch stream. It is remembered so that the user's read permissions can be
   * checked again after an auth change. Undefined until the user has been identified.
   */
  #caller: Caller | undefined;
  /** True if the stream was opened while authentication was disabled, or has created a watcher without it. */
  #wasOpenToAnyone = false;
  /**
   * The auth revision at which the user was last known to have the permissions for all watchers. It is undefined after a
   * watcher was created without authentication, because enabling that does not change the revision.
   */
  #reviewedRevision: number | undefined;
  /**
   * True while the permissions for creating a watcher are being checked. Later requests on the Watch stream
   * wait for the outcome.
   */
  #isAuthorizing = false;
  /** True after a delivery has failed. Any later one would leave a gap. */
  #hasDropped = false;
  #stopRequiringLeader: (() => void) | undefined;
  #isOutputFull = false;
  #isInputPaused = false;

  constructor(
    stream: WatchClient,
    createOutput: (onWritable: () => void) => WatchResponses,
    operations: Operations,
  ) {
    this.#permissions = operations.watchPermissions;
    this.#stream = stream;
    this.#output = createOutput(() => this.#onWritable());
    this.#operations = operations;
  }

  open(): void {
    const stream = this.#stream;
    this.#stopRequiringLeader = this.#operations.guard.monitorLeader(stream, () => this.close());
    this.#watchers = this.#operations.node.watchHub.openStream(this);
    this.#wasOpenToAnyone = !this.#operations.node.authorizer.users.isEnabled;
    this.#reviewedRevision = this.#operations.node.authorizer.users.revision;
    this.#permissions.add(this);
    stream.context.onCancel(() => {
      this.close();
      stream.end(new RequestError("watchCanceled"));
    });
  }

  /** Runs on the stack of the applier, so an exception must not escape. It ends this call instead. */
  send(delivery: WatchDelivery): boolean {
    if (this.#hasDropped) return false;
    try {
      if (this.#reviewedRevision !== this.#operations.node.authorizer.users.revision)
        this.#assertReadable(delivery);
      return this.#auditAndDeliver(delivery);
    } catch (error) {
      this.#hasDropped = true;
      this.#stream.end(error as Error);
      // The hub is still iterating over the watchers.
      queueMicrotask(() => this.close());
      return false;
    }
  }

  /** True if authentication was disabled after this stream opened, and --initial-admin names another client. */
  get #isLockedOut(): boolean {
    return this.#operations.credentials.isLockedOut(this.#stream.context);
  }

  /**
   * Checks the events between an auth change and its review, which comes a moment later. A member that catches up
   * could deliver any number of later writes in that moment. No progress is reported, because the events are dropped.
   */
  #assertReadable({ events }: WatchDelivery): void {
    const { authorizer } = this.#operations.node;
    if (this.#isLockedOut) throw new StatusError(grpcCode.unavailable, deniedStreamText);
    if (!authorizer.users.isEnabled) return;
    try {
      for (const { event } of events)
        authorizer.assertRead({ key: event.kv.key, rangeEnd: EMPTY }, this.#caller);
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      throw new StatusError(
        grpcCode.unavailable,
        staleCredentialErrors.includes(error.code) ? staleStreamText : deniedStreamText,
      );
    }
  }

  #auditAndDeliver(delivery: WatchDelivery): boolean {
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

  receive(request: WatchRequest): void {
    if (this.#watchers === undefined) return;
    this.#route(request, this.#watchers);
    if (this.#output.isFull) {
      this.#isInputPaused = true;
      this.#stream.pause();
    }
  }

  /**
   * Handles one request on a Watch stream: create, cancel or progress. As in etcd, a request that is none of
   * these is ignored.
   */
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
    const { node, credentials } = this.#operations;
    this.#stream.context.audit?.restart();
    this.#stream.context.audit?.setRequest(request);
    if (!node.authorizer.users.isEnabled && !this.#isLockedOut) {
      this.#wasOpenToAnyone = true;
      this.#reviewedRevision = undefined;
      watchers.create(request);
      return;
    }
    const range = { key: firstKey(request.key), rangeEnd: request.rangeEnd };
    this.#isAuthorizing = true;
    this.#isInputPaused = true;
    this.#stream.pause();
    const authorized = Promise.resolve()
      .then(() =>
        credentials.authorize(
          this.#stream.context,
          (caller) => node.authorizer.assertRead(range, caller),
          (caller) => {
            this.#caller = caller;
            this.#watchers?.create(request, node.authorizer.grantRevisionOf(range, caller));
          },
          this.#caller,
        ),
      )
      .catch((error: unknown) => this.#reject(error))
      .finally(() => {
        this.#isAuthorizing = false;
        this.#resumeReading();
      });
    this.#stream.context.holdUntil?.(authorized);
  }

  /**
   * Tells the client that its watcher could not be created. After an expected error, such as a denied
   * permission, the Watch stream stays open for its other watchers. Any other error ends the stream.
   */
  #reject(error: unknown): void {
    if (this.#watchers === undefined) return;
    if (!(error instanceof RequestError)) {
      this.close();
      this.#stream.end(error as Error);
      return;
    }
    this.#stream.context.audit?.finish({ code: codeNameOf(error.grpc) });
    const wasAccepted = this.#wasOpenToAnyone || this.#caller !== undefined;
    if (wasAccepted && staleCredentialErrors.includes(error.code)) {
      this.#endForNewCredentials();
      return;
    }
    const { currentRevision: revision } = this.#operations.node.kv;
    const response = { watchId: -1, created: true, canceled: true, cancelReason: reasonOf(error) };
    this.#deliver({ ...response, revision, compactRevision: 0, events: [], fragment: false });
    // Stop reading until the rejection is sent. A full send queue takes far more memory than its account
    // assumes, so a client without any permission must not be able to fill it.
    if (this.#caller === undefined) this.#stream.pauseUntilSent?.();
  }

  async review(): Promise<void> {
    const { node, credentials } = this.#operations;
    if (this.#isLockedOut) return this.#endForReconnect(deniedStreamText);
    if (!node.authorizer.users.isEnabled) return;
    try {
      // The watchers may have been created before authentication was enabled, so the user may be unknown.
      this.#caller ??= await credentials.identifyCaller(this.#stream.context);
    } catch {
      // The user stays unknown, so the check below finds that the stream needs new credentials.
    }
    // etcd's Go client, which sends this header, closes the channel of a cancelled watcher without an error. It does
    // report the rejection that it gets when it resumes the watcher on a new stream.
    const isGoClient = this.#stream.context.metadata.has("client-api-version");
    let isStale = false;
    let isDenied = false;
    const isKept = (key: ByteString, rangeEnd: ByteString): boolean => {
      try {
        node.authorizer.assertRead({ key, rangeEnd }, this.#caller);
        return true;
      } catch (error) {
        if (!(error instanceof RequestError)) throw error;
        isStale = staleCredentialErrors.includes(error.code);
        isDenied = !isStale;
        return isStale || isGoClient;
      }
    };
    this.#watchers?.retain(isKept, () => reasonOf(new RequestError("permissionDenied")));
    if (isStale) this.#endForNewCredentials();
    // The Python clients ignore a cancellation, and would wait for events forever if the stream stayed open.
    else if (isDenied) this.#endForReconnect(deniedStreamText);
    else this.#reviewedRevision = node.authorizer.users.revision;
  }

  /**
   * Ends a stream whose credentials were sufficient but no longer are. A stream cannot change its token, and etcd's
   * Go client never recreates a cancelled watcher. After UNAVAILABLE it authenticates again and resumes its watchers.
   */
  #endForNewCredentials(): void {
    this.#permissions.logEnded(this.#stream.context.peer);
    this.#endForReconnect(staleStreamText);
  }

  /** Sends progress notifications, so that the client can resume idle watchers, and ends the stream with UNAVAILABLE. */
  #endForReconnect(text: string): void {
    this.#watchers?.reportProgress();
    this.close();
    this.#stream.end(new StatusError(grpcCode.unavailable, text));
  }

  close(): void {
    this.#permissions.delete(this);
    this.#stopRequiringLeader?.();
    this.#watchers?.close();
    this.#watchers = undefined;
    this.#output.close();
  }

  #onWritable(): void {
    if (this.#isOutputFull) {
      this.#isOutputFull = false;
      this.#watchers?.resume();
    }
    this.#resumeReading();
  }

  #resumeReading(): void {
    if (!this.#isInputPaused || this.#isAuthorizing || this.#output.isFull) return;
    this.#isInputPaused = false;
    this.#stream.resume();
  }
}

/**
 * Returns the start key of a watch. As in etcd, an empty key is replaced with the smallest possible key, a
 * single zero byte.
 */
function firstKey(key: ByteString): ByteString {
  return key === EMPTY ? ("\0" as ByteString) : key;
}

/**
 * Formats an error like Go's gRPC library, because etcd uses that format for the reason why a watch was
 * cancelled.
 */
function reasonOf({ grpc, message }: RequestError): string {
  return `rpc error: code = ${codeNameOf(grpc)} desc = ${message}`;
}
