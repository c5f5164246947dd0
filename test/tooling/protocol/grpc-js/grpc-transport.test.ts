import { describeTransport } from "../../../contract/transport-suite.ts";
import { createGrpcTransport } from "../../../protocol/grpc-js/index.ts";

describeTransport("@grpc/grpc-js", createGrpcTransport);
