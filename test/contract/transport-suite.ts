/** Contract tests for `Transport`, run against MetaStore's own gRPC server and against one built on grpc-js. */

import type { TransportFactory } from "../../src/server/api/transport/transport.ts";
import { describeCalls } from "./transport-calls-suite.ts";
import { describeConnections } from "./transport-connections-suite.ts";

/** Defines the contract tests for one implementation of `Transport`. */
export function describeTransport(name: string, create: TransportFactory): void {
  describe(`Transport contract: ${name}`, () => {
    describeCalls(create);
    describeConnections(name, create);
  });
}
