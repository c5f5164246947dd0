import {
  Client,
  type ClientDuplexStream,
  type ClientReadableStream,
  type ClientUnaryCall,
  credentials,
  Metadata,
  type ServiceError,
} from "@grpc/grpc-js";
import { HANDLER_TIMEOUT_MS, waitForEvent } from "../timeout.ts";
import type { ClientPlan } from "./call-plan.ts";
import { CALL_ID, type CallRecords, describeMessage } from "./call-records.ts";
import { handlerOutcome, type Outcome } from "./outcome.ts";

const same = (message: Buffer): Buffer => message;

/** Executes call plans with the `@grpc/grpc-js` client and reports what it observes. */
export class GrpcCaller {
  readonly #client: Client;
  readonly #records: CallRecords;

  constructor(port: number, records: CallRecords) {
    this.#client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), {
      "grpc.max_send_message_length": -1,
      "grpc.max_receive_message_length": -1,
      "grpc.use_local_subchannel_pool": 1,
    });
    this.#records = records;
  }

  close(): void {
    this.#client.close();
  }

  async call(plan: ClientPlan, id: string): Promise<Outcome> {
    const caller = await this.#run(plan, id);
    const record = this.#records.get(id);
    if (record !== undefined && !record.isOver) {
      await waitForEvent((done) => record.onNote(() => record.isOver && done()), HANDLER_TIMEOUT_MS);
    }
    const handler = handlerOutcome(plan, this.#records.get(id));
    this.#records.forget(id);
    return { caller: plan.cancelAt === undefined ? caller : {}, handler };
  }

  #run(plan: ClientPlan, id: string): Promise<Record<string, unknown>> {
    const metadata = new Metadata();
    metadata.set(CALL_ID, id);
    for (const [key, value] of plan.metadata) {
      metadata.add(key, key.endsWith("-bin") ? Buffer.from(value, "latin1") : value);
    }
    const options = plan.deadlineMs === undefined ? {} : { deadline: Date.now() + plan.deadlineMs };
    return new Promise((resolve) => {
      const seen: Record<string, unknown> = {};
      const messages: string[] = [];
      const settle = (): void => resolve({ ...seen, messages });
      let call: ClientUnaryCall | ClientReadableStream<Buffer> | ClientDuplexStream<Buffer, Buffer>;
      if (plan.kind === "unary") {
        const request = plan.messages[0] ?? Buffer.alloc(0);
        call = this.#client.makeUnaryRequest(
          plan.path,
          same,
          same,
          request,
          metadata,
          options,
          (error, response) => {
            if (error) this.#noteError(seen, error, plan);
            if (response !== undefined) messages.push(describeMessage(response));
            // The status event follows this callback in the same event-loop iteration.
            setImmediate(settle);
          },
        );
        call.on("status", ({ code, metadata: trailers }) => this.#noteStatus(seen, code, trailers));
      } else {
        let stream: ClientReadableStream<Buffer>;
        if (plan.kind === "serverStream") {
          const request = plan.messages[0] ?? Buffer.alloc(0);
          stream = this.#client.makeServerStreamRequest(plan.path, same, same, request, metadata, options);
        } else {
          const chat = this.#client.makeBidiStreamRequest(plan.path, same, same, metadata, options);
          for (const message of plan.messages) chat.write(message);
          if (plan.cancelAt === undefined) chat.end();
          stream = chat;
        }
        stream.on("data", (message: Buffer) => messages.push(describeMessage(message)));
        stream.on("error", (error: ServiceError) => this.#noteError(seen, error, plan));
        stream.on("status", ({ code, metadata: trailers }) => {
          this.#noteStatus(seen, code, trailers);
          setImmediate(settle);
        });
        call = stream;
      }
      call.on("metadata", (headers: Metadata) => {
        seen["headers"] = Object.keys(headers.getMap())
          .filter((key) => key !== "date")
          .sort();
      });
      if (plan.cancelAt !== undefined) this.#cancelAt(id, plan.cancelAt, () => call.cancel());
    });
  }

  #cancelAt(id: string, starts: string, cancel: () => void): void {
    this.#records.onOpen(id, () => {
      const record = this.#records.get(id);
      const check = (): void => {
        if (record?.events.some((event) => event.startsWith(starts))) cancel();
      };
      record?.onNote(check);
      check();
    });
  }

  #noteError(seen: Record<string, unknown>, error: ServiceError, plan: ClientPlan): void {
    seen["code"] = error.code;
    // If the client's own timer ends the call, the text contains the elapsed time and the address, which
    // vary.
    if (!(plan.deadlineMs !== undefined && error.code === 4)) seen["details"] = error.details;
  }

  #noteStatus(seen: Record<string, unknown>, code: number, trailers: Metadata): void {
    seen["status"] = code;
    const names = Object.keys(trailers.getMap())
      .filter((key) => key !== "date")
      .sort();
    if (code !== 4) seen["trailers"] = names;
  }
}
