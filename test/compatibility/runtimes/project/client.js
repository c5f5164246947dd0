// Runs the smoke test against METASTORE_ENDPOINTS, with every combination of `import` and `require`.
import { createRequire } from "node:module";
import * as imported from "metastore-kv";
import { smoke } from "./smoke.js";

const required = createRequire(import.meta.url)("metastore-kv");
for (const { connect } of [imported, required]) {
  const client = connect();
  for (const library of [imported, required]) console.log(await smoke(library, client));
  await client.close();
}
