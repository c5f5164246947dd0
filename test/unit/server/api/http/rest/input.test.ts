import assert from "node:assert/strict";
import { z } from "zod";
import { targetParser } from "../../../../../../src/server/api/http/rest/input.ts";
import { getKeyRoute } from "../../../../../../src/server/api/http/rest/keys/key-routes.ts";

describe("Parsing the path and options of a REST request", () => {
  const query = z.object({
    flag: z.boolean().optional(),
    count: z.int().optional(),
    text: z.string().optional(),
  });
  const parse = targetParser({ ...getKeyRoute, query } as Parameters<typeof targetParser>[0]);

  it("decodes the key in the path or in ?key= to bytes", () => {
    assert.equal(parse("/v1/keys//a%2F%ff+", "").key, "/a/\xff+");
    assert.equal(parse("/v1/keys/", "key=../%ff+%2B").key, "../\xff +");
    assert.equal(parse("/v1/keys", "").key, "");
  });

  it("converts each option to its declared type", () => {
    assert.deepEqual(parse("/v1/keys/", "flag&count=7&text=7").query, { flag: true, count: 7, text: "7" });
    assert.deepEqual(parse("/v1/keys/", "flag=0").query, { flag: false });
  });

  it("rejects unknown and malformed options, and a key that is given twice", () => {
    for (const options of ["other", "__proto__=1", "flag=yes", "count=", "count=1e3", "text=%f", "key=b"])
      assert.throws(() => parse("/v1/keys/a", options), { status: 400 }, options);
  });
});
