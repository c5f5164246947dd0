/** Generates the OpenAPI 3.1 document of the REST API from its route table. */

import { z } from "zod";
import { PRODUCT_VERSION } from "../../../../lib/version.ts";
import { problemSchema } from "./problem.ts";
import { defineRoute, type ResponseDescription, type Route } from "./route.ts";

type JsonSchema = z.core.JSONSchema.JSONSchema;

/** The errors that every route can return, by status. */
export const commonErrors: Readonly<Record<number, string>> = {
  400: "The request is invalid.",
  401: "Authentication is enabled, and the credentials are missing or invalid.",
  403: "The user lacks a permission, or a web page of an unlisted origin sent the request.",
  413: "The request is too large.",
  421: "The Host header does not name this member.",
  429: "The storage quota or another limit is exhausted.",
  431: "The URL and the headers are too large. This response has no body.",
  500: "The member's data is corrupt, or an unexpected error occurred.",
  503: "The member cannot serve the request at the moment, for example because the cluster has no leader.",
};

const keyDescription = "The key as percent-encoded bytes. A slash may be literal or `%2F`.";

/** Returns the route that serves the OpenAPI document of the routes that `table` returns. */
export function openApiRoute(table: () => readonly Route[]): Route {
  let json: object | undefined;
  return defineRoute({
    method: "GET",
    path: "/v1/openapi.json",
    id: "getOpenApi",
    tag: "OpenAPI",
    summary: "Get the OpenAPI document",
    description: "Returns the description of this API in OpenAPI 3.1 format. It needs no credentials.",
    policy: { access: "anyone", servedBy: "always" },
    responses: { 200: { description: "The OpenAPI document.", schema: z.looseObject({}) } },
    async handle() {
      json ??= openApiDocument(table());
      return { status: 200, json };
    },
  });
}

/** Returns the OpenAPI document that describes `routes`. */
export function openApiDocument(routes: readonly Route[]) {
  const schemas: Record<string, JsonSchema> = {};
  const convert: Converter = (schema) => {
    // As a property, a named schema becomes a reference even if it is the root.
    const text = JSON.stringify(z.toJSONSchema(z.object({ schema }), { io: "input" }));
    const { properties, $defs } = JSON.parse(text.replaceAll('"#/$defs/', '"#/components/schemas/'));
    Object.assign(schemas, $defs);
    return properties.schema;
  };
  const paths: Record<string, Record<string, Operation>> = {};
  const add = (path: string, route: Route, operation: Operation): void => {
    paths[path] = { ...paths[path], [route.method.toLowerCase()]: operation };
  };
  for (const route of routes) {
    const operation = operationOf(route, convert);
    if (route.path.endsWith("{key}")) {
      add(route.path, route, withKey(operation, "path"));
      // OpenAPI has no optional path parameters, so the form with `?key=` is a path of its own.
      add(route.path.replace("{key}", ""), route, withKey(operation, "query"));
    } else add(route.path, route, operation);
  }
  return {
    openapi: "3.1.0",
    info: { title: "MetaStore REST API", version: PRODUCT_VERSION },
    security: [{}, { bearer: [] }, { basic: [] }],
    paths,
    components: {
      schemas,
      securitySchemes: {
        bearer: { type: "http", scheme: "bearer" },
        basic: { type: "http", scheme: "basic" },
      },
    },
  };
}

/** Converts a zod schema to JSON Schema, and adds the named schemas in it to the document. */
type Converter = (schema: z.ZodType) => JsonSchema;

type Operation = ReturnType<typeof operationOf>;

interface Parameter {
  readonly name: string;
  readonly in: "path" | "query" | "header";
  readonly required: boolean;
  readonly description: string | undefined;
  readonly schema: JsonSchema;
}

function operationOf(route: Route, convert: Converter) {
  const responses: Record<string, ReturnType<typeof responseOf>> = {};
  for (const [status, common] of Object.entries({ ...route.errors, ...commonErrors })) {
    const own = route.errors?.[Number(status)];
    const description = own === undefined || own === common ? common : `${common} ${own}`;
    const body = status === "431" ? {} : { schema: problemSchema, contentType: "application/problem+json" };
    responses[status] = responseOf({ description, ...body }, convert);
  }
  for (const [status, response] of Object.entries(route.responses))
    responses[status] = responseOf(response, convert);
  const headers = Object.entries(route.headers ?? {}).map(
    ([name, description]): Parameter => ({ name, in: "header", required: false, description, schema: text }),
  );
  return {
    operationId: route.id,
    tags: [route.tag],
    summary: route.summary,
    description: route.description,
    parameters: [
      ...parametersOf(route.params, "path", convert),
      ...parametersOf(route.query, "query", convert),
      ...headers,
    ],
    requestBody: requestBodyOf(route, convert),
    responses,
  };
}

const text: JsonSchema = { type: "string" };

function withKey(operation: Operation, location: "path" | "query"): Operation {
  const isInPath = location === "path";
  const key = { name: "key", in: location, required: isInPath, description: keyDescription, schema: text };
  const operationId = isInPath ? operation.operationId : `${operation.operationId}ByOption`;
  return { ...operation, operationId, parameters: [key, ...operation.parameters] };
}

function parametersOf(object: z.ZodType | undefined, location: "path" | "query", convert: Converter) {
  const { properties = {}, required = [] } = object === undefined ? {} : convert(object);
  return Object.entries(properties).map(([name, property]): Parameter => {
    const { description, ...schema } = property as JsonSchema;
    return { name, in: location, required: required.includes(name), description, schema };
  });
}

type Content = Record<string, { schema?: JsonSchema }>;

function requestBodyOf({ body, rawBody }: Route, convert: Converter) {
  if (body === undefined && rawBody === undefined) return undefined;
  const content: Content =
    body === undefined
      ? { "application/octet-stream": { schema: { type: "string", format: "binary" } } }
      : { "application/json": { schema: convert(body) } };
  return { description: rawBody, required: body !== undefined && !body.safeParse({}).success, content };
}

function responseOf(response: ResponseDescription, convert: Converter) {
  const { description, schema, contentType, mayBeBytes, headers } = response;
  const content: Content = mayBeBytes ? { "application/octet-stream": {} } : {};
  if (contentType !== undefined) content[contentType] = {};
  if (schema !== undefined) content[contentType ?? "application/json"] = { schema: convert(schema) };
  const described = Object.entries(headers ?? {}).map(
    ([name, description]) => [name, { description, schema: text }] as const,
  );
  return {
    description,
    headers: headers && Object.fromEntries(described),
    content: Object.keys(content).length === 0 ? undefined : content,
  };
}
