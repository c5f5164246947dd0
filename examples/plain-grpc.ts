// Calls the etcd API with @grpc/grpc-js and the package's proto files, without MetaStore's client.
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import {
  credentials,
  type GrpcObject,
  loadPackageDefinition,
  type ServiceClientConstructor,
} from "@grpc/grpc-js";
import { load } from "@grpc/proto-loader";

// rpc.proto imports its neighbours, which the loader finds in the same folder.
const path = fileURLToPath(import.meta.resolve("metastore-kv/proto/rpc.proto"));
const { etcdserverpb } = loadPackageDefinition(await load(path, { longs: String, defaults: true }));
const KV = (etcdserverpb as GrpcObject).KV as ServiceClientConstructor;

const [endpoint = "127.0.0.1:2379"] = process.env.METASTORE_ENDPOINTS?.split(",") ?? [];
const kv = new KV(endpoint.replace("http://", ""), credentials.createInsecure());
const put = promisify(kv.put!.bind(kv));
const range = promisify(kv.range!.bind(kv));

const key = Buffer.from("demo/config/color");
await put({ key, value: Buffer.from("blue") });
const [found] = (await range({ key })).kvs;
console.log(`${found.key} is ${found.value} since revision ${found.modRevision}`);
kv.close();
