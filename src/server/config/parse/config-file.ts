/** Parses the YAML file given to --config-file, which has the same format as etcd's config file. */

import { type Document, type Tags, visit } from "yaml";
import { readYaml, yamlValue } from "../../../lib/documents/yaml-reader.ts";
import { UsageError } from "../../../lib/errors.ts";
import { commandText } from "../../../lib/text/command-text.ts";
import { type FlagSpec, isAllowList } from "../flags/flag-spec.ts";
import { flags, serveFlags } from "../flags/flags.ts";
import type { RawValue } from "./values.ts";

export interface ConfigFile {
  /**
   * The settings in the config file, by flag name. A setting with an empty value is left out, so that the
   * flag's default applies.
   */
  readonly values: ReadonlyMap<string, RawValue>;
  readonly warnings: readonly string[];
}

/** Maps the keys of a section of the config file to flag names, or to nested sections. */
interface Section {
  readonly [key: string]: string | Section;
}

/** Stands for a key that etcd knows, but that has no effect in MetaStore. */
const NO_FLAG = "";

const discoveryClient: Section = {
  endpoints: flags.discoveryEndpoints.name,
  "dial-timeout": flags.discoveryDialTimeoutMs.name,
  "request-timeout": flags.discoveryRequestTimeoutMs.name,
  "keepalive-time": "discovery-keepalive-time",
  "keepalive-timeout": "discovery-keepalive-timeout",
  "max-request-bytes": NO_FLAG,
  "max-recv-bytes": NO_FLAG,
  secure: {
    cert: flags.discoveryCert.name,
    key: flags.discoveryKey.name,
    cacert: flags.discoveryCacert.name,
    "server-name": NO_FLAG,
    "insecure-transport": flags.discoveryInsecureTransport.name,
    "insecure-skip-tls-verify": flags.discoveryInsecureSkipTlsVerify.name,
  },
  auth: { username: flags.discoveryUser.name, password: flags.discoveryPassword.name, token: NO_FLAG },
};

/**
 * The keys of etcd 3.4 to 3.7 that are not flag names, according to the JSON tags in its `embed/config.go` and
 * `etcdmain/config.go`.
 */
const sections: Section = {
  "client-transport-security": {
    "cert-file": flags.certFile.name,
    "key-file": flags.keyFile.name,
    "client-cert-file": "client-cert-file",
    "client-key-file": "client-key-file",
    "client-cert-auth": flags.isCertificateUser.name,
    "trusted-ca-file": flags.trustedCaFile.name,
    "auto-tls": flags.autoTls.name,
    "allowed-hostname": flags.clientCertAllowedHostname.name,
    "skip-client-san-verification": NO_FLAG,
    "crl-file": flags.clientCrlFile.name,
  },
  "peer-transport-security": {
    "cert-file": flags.peerCertFile.name,
    "key-file": flags.peerKeyFile.name,
    "client-cert-file": flags.peerClientCertFile.name,
    "client-key-file": flags.peerClientKeyFile.name,
    "client-cert-auth": flags.peerClientCertAuth.name,
    "trusted-ca-file": flags.peerTrustedCaFile.name,
    "auto-tls": flags.peerAutoTls.name,
    "allowed-cn": flags.peerCertAllowedCn.name,
    "allowed-hostname": flags.peerCertAllowedHostname.name,
    "skip-client-san-verification": flags.peerSkipClientSanVerification.name,
    "crl-file": flags.peerCrlFile.name,
  },
  "discovery-config": { token: flags.discoveryToken.name, client: discoveryClient, ...discoveryClient },
  "socket-options": { "reuse-port": "socket-reuse-port", "reuse-address": "socket-reuse-address" },
  "experimental-snapshot-catch-up-entries": "experimental-snapshot-catchup-entries",
  debug: NO_FLAG,
  "discovery-proxy": NO_FLAG,
  "experimental-backend-bbolt-freelist-type": NO_FLAG,
  "experimental-enable-v2v3": NO_FLAG,
  "grpc-additional-server-options": NO_FLAG,
  "log-output": NO_FLAG,
  "log-package-levels": NO_FLAG,
  "next-cluster-version-compatible": NO_FLAG,
  "proxy-dial-timeout": NO_FLAG,
  "proxy-failure-wait": NO_FLAG,
  "proxy-read-timeout": NO_FLAG,
  "proxy-refresh-interval": NO_FLAG,
  "proxy-write-timeout": NO_FLAG,
};

/**
 * Config file keys, in lower case, that restrict the accepted certificates in etcd but that MetaStore does not
 * support.
 */
const unsupportedKeys = new Set(["client-transport-security.allowed-cn", "clienttlsinfo", "peertlsinfo"]);

/**
 * Parses a YAML config file in etcd's format.
 *
 * - Keys are flag names, except inside nested sections such as `client-transport-security`. A key in a section
 *   overrides the top-level key for the same flag.
 * - A duration is a string or a number of nanoseconds. A list is a comma-separated string or a YAML sequence.
 * - A key that etcd knows but that has no effect here produces a warning.
 * - As in etcd, the file is YAML 1.1 (`yes` is true and 010 is 8), keys ignore case, the last of two equal keys wins,
 *   and only the first document is read.
 *
 * @throws UsageError if the YAML is invalid, a key is unknown, a value has the wrong type, or a security setting would
 *   not have the effect that it has in etcd.
 */
export function parseConfigFile(path: string, text: string): ConfigFile {
  const topLevel = new Map<string, RawValue>();
  const nested = new Map<string, RawValue>();
  const warnings: string[] = [];
  const known = new Map(serveFlags.map((flag) => [flag.name, flag]));
  const read = (mapping: unknown, section: Section, parents: readonly string[]): void => {
    if (mapping === null || mapping === undefined) return;
    const where = parents.length === 0 ? path : `${parents.join(".")} in ${path}`;
    // etcd applies the keys in sorted order, so "name" overrides "Name" wherever the two are in the file.
    const entries = Object.entries(asMapping(mapping, where)).sort(([a], [b]) => (a < b ? -1 : 1));
    for (const [key, value] of entries) {
      const keys = [...parents, key];
      const name = key.toLowerCase();
      const target = Object.hasOwn(section, name) ? section[name] : undefined;
      if (typeof target === "object") {
        read(value, target, keys);
        continue;
      }
      const flag = known.get(target ?? keys.join(".").toLowerCase());
      const source = `${keys.join(".")} in ${path}`;
      if (flag === undefined) {
        if (unsupportedKeys.has(keys.join(".").toLowerCase())) assertEmpty(value, source);
        else if (target !== NO_FLAG) throw unknownKeyError(source);
        else if (value !== null) warnings.push(`${source} has no effect in MetaStore`);
        continue;
      }
      const scalar = scalarText(value, flag, source);
      const hasItems = isAllowList(flag) && Array.isArray(value) && value.length > 0;
      if (scalar !== "" || hasItems || flag === flags.changeLogExclude)
        (parents.length === 0 ? topLevel : nested).set(flag.name, { text: scalar, source });
    }
  };
  read(plainValue(path, text), sections, []);
  for (const [name, { source }] of topLevel) {
    const winner = nested.get(name);
    if (winner === undefined) assertSectionUnused(name, source, nested);
    else warnings.push(`${source} is ignored, because ${winner.source} is set`);
  }
  return { values: new Map([...topLevel, ...nested]), warnings };
}

/**
 * Throws UsageError if a security setting is at the top level of the config file, although the file also uses the
 * section in which the setting belongs. etcd ignores such a setting. MetaStore rejects it, because both applying and
 * ignoring it could grant unintended access.
 */
function assertSectionUnused(name: string, source: string, nested: ReadonlyMap<string, RawValue>): void {
  for (const key of ["client-transport-security", "peer-transport-security", "discovery-config"]) {
    const names = flagsIn(sections[key] ?? {});
    if (!names.includes(name) || !names.some((other) => nested.has(other))) continue;
    throw new UsageError(
      `${source} is outside the section ${key}, so etcd would ignore it`,
      `Move the setting into ${key}, or remove it.`,
    );
  }
}

function unknownKeyError(source: string): UsageError {
  return new UsageError(
    `unknown key ${source}`,
    `Correct its spelling or its indentation, or remove it. "${commandText("serve", ["--help"])}" lists the settings.`,
  );
}

function flagsIn(section: Section | string): string[] {
  return typeof section === "string" ? [section] : Object.values(section).flatMap(flagsIn);
}

function assertEmpty(value: unknown, source: string): void {
  if (Object.keys(value ?? "").length === 0) return;
  throw new UsageError(
    `${source} is not supported; it cannot be ignored safely, because MetaStore might then accept certificates that this setting should reject`,
    "Restrict certificates with trusted-ca-file, allowed-hostname or crl-file in client-transport-security or peer-transport-security, then remove this key.",
  );
}

/**
 * Changes how the config file's YAML merge keys (`<<`) are resolved, to match etcd. A merged value overrides an
 * earlier key of the same mapping, whereas in standard YAML the earlier key wins.
 */
function mergeInOrder(document: Document.Parsed): void {
  visit(document, {
    Scalar(_, key) {
      const merge = key.addToJSMap;
      if (merge === undefined) return;
      key.addToJSMap = (context, target, value) => {
        const merged = new Map<unknown, unknown>();
        merge(context, merged, value);
        if (target instanceof Map) for (const [name, item] of merged) target.set(name, item);
        else Object.assign(target, Object.fromEntries(merged));
      };
    },
  });
}

/** Removes the dates and base-60 numbers of YAML 1.1 from a schema, because etcd reads them as strings. */
function withoutTimes(tags: Tags): Tags {
  return tags.filter(
    (tag) => typeof tag === "string" || !(tag.format === "TIME" || tag.tag.endsWith(":timestamp")),
  );
}

/** Parses the file as etcd does, and converts it to plain JavaScript values. */
function plainValue(path: string, text: string): unknown {
  const options = { version: "1.1", customTags: withoutTimes, uniqueKeys: false, intAsBigInt: true } as const;
  try {
    const document = readYaml(text, { ...options, isLenient: true });
    mergeInOrder(document);
    return yamlValue(document);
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
  if ((typeof value === "number" || typeof value === "bigint") && flag.type === "duration")
    return `${value}ns`;
  if (typeof value !== "object") return String(value);
  const isList = flag.type === "list" || flag.type === "urls";
  if (isAllowList(flag) && Array.isArray(value) && value.some((item) => String(item).includes(","))) {
    throw new UsageError(
      `${source}: a name in the list contains a comma`,
      "Write each name as a separate item. Names that contain a comma are not supported.",
    );
  }
  if (isList && Array.isArray(value)) return value.map((item) => scalarText(item, flag, source)).join(",");
  throw new UsageError(`${source} has the wrong type`, `Write a plain ${flag.type} value.`);
}
