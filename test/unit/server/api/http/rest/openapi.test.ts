import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { restReference } from "../../../../../../scripts/rest-reference.ts";
import type { openApiDocument } from "../../../../../../src/server/api/http/rest/openapi.ts";
import { routes } from "../../../../../../src/server/api/http/rest/routes.ts";
import { HttpFixture } from "../http-fixture.ts";

describe("The OpenAPI document", () => {
  let fixture: HttpFixture;
  let text: string;
  let document: ReturnType<typeof openApiDocument>;
  before(async () => {
    fixture = await HttpFixture.start({ surface: "client" });
    ({ text } = await fixture.call("GET", "/v1/openapi.json"));
    document = JSON.parse(text);
  });
  after(() => fixture.stop());

  it("describes every route, each with its own operation id", () => {
    for (const { method, path, id } of routes)
      assert.equal(document.paths[path]?.[method.toLowerCase()]?.operationId, id);
    const ids = Object.values(document.paths).flatMap((path) =>
      Object.values(path).map((each) => each.operationId),
    );
    assert.equal(new Set(ids).size, ids.length);
  });

  it("lists exactly the methods that the member serves on each path", async () => {
    for (const [path, operations] of Object.entries(document.paths)) {
      const { status, headers } = await fixture.call("PATCH", path.replace(/\{\w+\}/g, "1"));
      assert.equal(status, 405, path);
      const served = headers.allow
        ?.toLowerCase()
        .split(", ")
        .filter((method) => method !== "head");
      assert.deepEqual(served, Object.keys(operations), path);
    }
  });

  it("declares every path parameter and defines every schema that it refers to", () => {
    for (const [path, operations] of Object.entries(document.paths))
      for (const { parameters } of Object.values(operations)) {
        const declared = parameters.filter((each) => each.in === "path").map(({ name }) => `{${name}}`);
        assert.deepEqual(declared, path.match(/\{\w+\}/g) ?? [], path);
      }
    const defined = Object.keys(document.components.schemas).map((name) => `#/components/schemas/${name}`);
    for (const [, reference = ""] of text.matchAll(/"\$ref":"([^"]*)"/g))
      assert.ok(defined.includes(reference), reference);
  });

  it("matches docs/reference/rest-api.md (regenerate it with npm run docs -- rest)", () => {
    const path = new URL("../../../../../../docs/reference/rest-api.md", import.meta.url);
    assert.equal(readFileSync(path, "utf8"), restReference());
  });
});
