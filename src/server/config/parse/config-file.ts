/** Parses the YAML file given to --config-file, which has the same format as etcd's config file. */

import { type Document, parseDocument } from "yaml";
import { UsageError } from "../../../lib/errors.ts";
import type { FlagSpec } from "../flags/flag-spec.ts";
import type { RawValue } from "./values.ts";

export interface ConfigFile {
  /**
   * The settings in the config file, by flag name. A setting with an empty value is left out, so that the
   * flag's default applies.
   */
  readonly values: ReadonlyMap<string, RawValue>;
  readonly warnings: readonly string[];
}

/** etcd's config file nests the TLS settings in two sections. This maps each section's keys to flag names. */
const tlsSections: Record<string, Record<string, string>> = {
  "client-transport-security": {
    "cert-file": "cert-file",
    "key-file": "key-file",
    "client-cert-file": "client-cert-file",
    "client-key-file": "client-key-file",
    "client-cert-auth": "client-cert-auth",
    "trusted-ca-file": "trusted-ca-file",
    "auto-tls": "auto-tls",
    "allowed-hostname": "client-cert-allowed-hostname",
    "crl-file": "client-crl-file",
  },
  "peer-transport-security": {
    "cert-file": "peer-cert-file",
    "key-file": "peer-key-file",
    "client-cert-file": "peer-client-cert-file",
    "client-key-file": "peer-client-key-file",
    "client-cert-auth": "peer-client-cert-auth",
    "trusted-ca-file": "peer-trusted-ca-file",
    "auto-tls": "peer-auto-tls",
    "allowed-cn": "peer-cert-allowed-cn",
    "allowed-hostname": "peer-cert-allowed-hostname",
    "skip-client-san-verification": "peer-skip-client-san-verification",
    "crl-file": "peer-crl-file",
  },
};

/**
 * Parses a config file. Keys are flag names, except in the two TLS sections. A duration is a string or a
 * number of nanoseconds. A list is a comma-separated string or a YAML sequence. As in etcd, unknown keys are
 * not an error; they produce a warning.
 *
 * @throws UsageError if the YAML is invalid or a value has the wrong type.
 */
export function parseConfigFile(path: string, text: string, flags: readonly FlagSpec[]): ConfigFile {
  const document = parseDocument(text, { uniqueKeys: true, prettyErrors: true });
  const problem = document.errors[0];
  if (problem !== undefined) throw invalidYamlError(path, problem);
  const root = plainValue(path, document);
  const values = new Map<string, RawValue>();
  const warnings: string[] = [];
  if (root === null || root === undefined) return { values, warnings };
  const known = new Map(flags.map((flag) => [flag.name, flag]));
  const addValue = (key: string, flagName: string | undefined, value: unknown): void => {
    const flag = flagName === undefined ? undefined : known.get(flagName);
    if (flag === undefined) {
      warnings.push(`${path}: ignoring unknown key ${key}`);
      return;
    }
    const source = `${key} in ${path}`;
    const scalar = scalarText(value, flag, source);
    if (scalar !== "") values.set(flag.name, { text: scalar, source });
  };
  for (const [key, value] of Object.entries(asMapping(root, path))) {
    const section = tlsSections[key];
    if (section === undefined) {
      addValue(key, key, value);
    } else if (value !== null) {
      for (const [inner, innerValue] of Object.entries(asMapping(value, `${key} in ${path}`))) {
        addValue(`${key}.${inner}`, section[inner], innerValue);
      }
    }
  }
  return { values, warnings };
}

/**
 * Converts a parsed YAML document to plain JavaScript values. The expansion of YAML aliases is limited, to
 * prevent a "billion laughs" attack.
 */
function plainValue(path: string, document: Document.Parsed): unknown {
  try {
    return document.toJS({ maxAliasCount: 100 });
  } catch (error) {
    throw invalidYamlError(path, error);
  }
}

function invalidYamlError(path: string, problem: unknown): UsageError {
  const message = problem instanceof Error ? problem.message : String(problem);
  return new UsageError(
    `${path} is not valid YAML: ${message.split("\n")[0] ?? ""}`,
    'Write one setting per line, using the flag name without the leading dashes, for example "name: default".',
  );
}

function asMapping(value: unknown, where: string): object {
  if (typeof value === "object" && value !== null && !Array.isArray(value)) return value;
  throw new UsageError(`${where} is not a YAML mapping`, "Write one KEY: VALUE pair per line.");
}

function scalarText(value: unknown, flag: FlagSpec, source: string): string {
  if (value === null || value === undefined) return "";
  if (typeof value === "number" && flag.type === "duration") return `${value}ns`;
  if (typeof value === "string" || typeof value === "number" || typeof value === "boolean") {
    return String(value);
  }
  const isList = flag.type === "list" || flag.type === "urls";
  if (isList && Array.isArray(value)) return value.map((item) => scalarText(item, flag, source)).join(",");
  throw new UsageError(`${source} has the wrong type`, `Write a plain ${flag.type} value.`);
}
