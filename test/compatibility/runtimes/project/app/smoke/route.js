// Next.js bundles this route separately from instrumentation.js, so each has its own copy of the package.
import * as library from "metastore-kv";
import { smoke } from "../../smoke.js";

export async function GET() {
  const client = globalThis.metastore;
  const result = await smoke(library, client).catch((error) => error.stack);
  return Response.json({ result, isOtherCopy: client.constructor !== library.MetaStoreClient });
}
