import {
  createMethodTable,
  Operations,
  type Transport,
  type TransportFactory,
} from "../../../src/server/api/index.ts";
import { transportOptions } from "../../contract/transport-fixture.ts";
import { startTestNode, type TestNode } from "../../support/test-node.ts";
import { tableOptions } from "../../unit/server/api/fake-call.ts";
import { syntheticMethods } from "../synthetic-methods.ts";
import type { CallPlan } from "./call-plan.ts";
import { CallRecords } from "./call-records.ts";
import { GrpcCaller } from "./grpc-caller.ts";
import { Http2Caller } from "./http2-caller.ts";
import type { Outcome } from "./outcome.ts";
import { sizeLimits } from "./plan-parts.ts";

/**
 * One side of the differential test: a transport that serves a fresh store and the synthetic methods, and
 * clients for it.
 */
export class TransportFixture {
  readonly records: CallRecords;
  readonly #node: TestNode;
  readonly #transport: Transport;
  readonly #http2: Http2Caller;
  readonly #grpc: GrpcCaller;

  private constructor(node: TestNode, transport: Transport, port: number, records: CallRecords) {
    this.records = records;
    this.#node = node;
    this.#transport = transport;
    this.#http2 = new Http2Caller(port, records);
    this.#grpc = new GrpcCaller(port, records);
  }

  static async start(factory: TransportFactory): Promise<TransportFixture> {
    const node = await startTestNode();
    const records = new CallRecords();
    const methods = records.recorded(
      new Map([...createMethodTable(new Operations(node, tableOptions), tableOptions), ...syntheticMethods]),
    );
    const transport = factory(methods, { ...transportOptions, ...sizeLimits });
    return new TransportFixture(node, transport, await transport.listen(), records);
  }

  run(plan: CallPlan, id: string): Promise<Outcome> {
    return plan.via === "http2" ? this.#http2.call(plan, id) : this.#grpc.call(plan, id);
  }

  async close(): Promise<void> {
    this.#http2.close();
    this.#grpc.close();
    await this.#transport.close(0);
    this.#node.watchHub.close();
  }
}
