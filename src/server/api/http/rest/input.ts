/** Parses and validates the path, the query options and the JSON body of a REST request. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { z } from "zod";
import { type ByteString, EMPTY } from "../../../../lib/bytes.ts";
import { DecodeError } from "../../../../lib/errors.ts";
import { parseBoolean } from "../../../../lib/settings.ts";
import type { ClientMemory } from "../../memory/client-memory.ts";
import { parseBody } from "../gateway/json-splitter.ts";
import { readBodyForParsing } from "../io/body.ts";
import { decodePercent, parseOptions } from "../io/request-target.ts";
import { jsonBytesMax } from "../io/value-limit.ts";
import { invalidRequest } from "./problem.ts";
import type { RestRequest, Route } from "./route.ts";

export const schemaHint = "see /v1/openapi.json for the options and fields of this route";

/** Returns a pattern that matches the paths of a route, with a named group for each parameter. */
export function pathPattern(path: string): RegExp {
  const source = path
    .replaceAll(".", "\\.")
    .replace(/\/\{key\}$/, "(?:/(?<key>.*))?")
    .replace(/\{(\w+)\}/g, "(?<$1>[^/]+)");
  return new RegExp(`^${source}$`);
}

/** Returns the JSON Schema of each property of a `z.object`. */
export function propertiesOf(schema: z.ZodType | undefined): Record<string, z.core.JSONSchema.JSONSchema> {
  const properties = schema && z.toJSONSchema(schema, { io: "input" }).properties;
  return (properties ?? {}) as Record<string, z.core.JSONSchema.JSONSchema>;
}

/** Parses a request's path and query string. Throws an HttpError with status 400 if they are invalid. */
export type TargetParser = (path: string, query: string) => Pick<RestRequest, "key" | "params" | "query">;

/** Creates the parser for the requests of a route. */
export function targetParser(route: Route): TargetParser {
  const pattern = pathPattern(route.path);
  const types = new Map(Object.entries(propertiesOf(route.query)));
  if (route.path.endsWith("{key}")) types.set("key", { type: "string" });
  return (path, queryString) => {
    const { key: pathKey = "", ...params } = pattern.exec(path)?.groups ?? {};
    const options: Record<string, unknown> = {};
    for (const [name, text] of parseOptions(queryString)) {
      if (!types.has(name)) throw unknownOption(name, route.method, [...types.keys()]);
      options[name] = typed(text, types.get(name) ?? {});
    }
    const { key: optionKey, ...query } = options;
    if (optionKey !== undefined && pathKey !== "")
      throw invalidRequest("the request has a key both in its path and in ?key=", "remove one of them");
    return {
      key: (optionKey as ByteString | undefined) ?? (pathKey === "" ? EMPTY : decode(pathKey)),
      params: route.params && validate(route.params, params, "path parameter"),
      query: route.query && validate(route.query, query, "query option"),
    };
  };
}

/** Reads a request body within the size limits, parses it as JSON and validates it. */
export async function readJson(
  { body = z.unknown(), validatesBody, textProperties }: Route,
  req: IncomingMessage,
  res: ServerResponse,
  requestBytesMax: number,
  memory: ClientMemory,
): Promise<unknown> {
  const bytes = await readBodyForParsing(req, res, jsonBytesMax(requestBytesMax), memory);
  try {
    const json = bytes.length === 0 ? {} : parseBody(bytes, textProperties);
    return validatesBody ? json : validate(body, json, "request body");
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw invalidRequest(`invalid request body: ${error.message}`, "send one JSON object");
  }
}

/** Returns the input as the schema converts it, or throws a 400 error that describes its first fault. */
export function validate<T>(schema: z.ZodType<T>, input: unknown, subject: string): T {
  const result = schema.safeParse(input);
  if (result.success) return result.data;
  const { path = [], message = "" } = result.error.issues[0] ?? {};
  const where = path.length === 0 ? subject : `${subject} "${z.core.toDotPath(path)}"`;
  throw invalidRequest(`invalid ${where}: ${message.replace(/^Invalid input: /, "")}`, schemaHint);
}

/**
 * Decodes a query option and converts it to its declared type. Text that cannot be converted stays a string, so that
 * validation rejects it.
 */
function typed(encoded: string, { type, format }: z.core.JSONSchema.JSONSchema): unknown {
  // URLSearchParams and curl encode a space as "+". After the seconds of an RFC 3339 time, it is the sign of the offset.
  const hasSign = format === "date-time" && /^[^+]+T[^+]+\+\d[^+]*$/i.test(encoded);
  const text = decode(hasSign ? encoded : encoded.replaceAll("+", " "));
  if (type === "integer") return /^-?\d+$/.test(text) ? Number(text) : text;
  if (type !== "boolean") return text;
  return text === "" || (parseBoolean(text) ?? text);
}

function decode(text: string): ByteString {
  const bytes = decodePercent(text);
  if (bytes !== undefined) return bytes;
  throw invalidRequest(
    `invalid percent-encoding in ${JSON.stringify(text)}: "%" must be followed by two hexadecimal digits`,
    'if "%" is part of the key, encode it as %25',
  );
}

function unknownOption(name: string, method: string, known: readonly string[]): Error {
  return invalidRequest(
    `unknown query option ${JSON.stringify(name)} for ${method}`,
    `this route accepts ${known.join(", ") || "no options"}. If "?" or "&" is part of a key, encode it as %3F or %26`,
  );
}
