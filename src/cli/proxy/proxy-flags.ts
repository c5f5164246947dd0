/**
 * Handles the flags of `etcd grpc-proxy` that this proxy does not implement. Harmless flags are ignored, and
 * the others are rejected.
 */

import { Flags } from "@oclif/core";
import { UsageError } from "../../lib/errors.ts";

const ignoredValues = [
  "data-dir",
  "metrics-addr",
  "max-recv-bytes",
  "max-send-bytes",
  "dial-keepalive-time",
  "dial-keepalive-timeout",
  "resolver-ttl",
  "self-signed-cert-validity",
  "grpc-keepalive-interval",
  "grpc-keepalive-min-time",
  "grpc-keepalive-timeout",
] as const;
const ignoredSwitches = [
  "debug",
  "enable-pprof",
  "experimental-enable-grpc-logging",
  "permit-without-stream",
] as const;
/**
 * Flags of `etcd grpc-proxy` that this proxy rejects. It does not implement them, and ignoring them would
 * silently drop behaviour that the user relies on.
 */
const unsupportedFlags = [
  "auto-tls",
  "client-crl-file",
  "discovery-srv",
  "discovery-srv-name",
  "experimental-leasing-prefix",
  "experimental-serializable-ordering",
  "insecure-discovery",
  "listen-cipher-suites",
  "namespace",
  "resolver-prefix",
] as const;

/**
 * Flags that are accepted and ignored, so that systemd units and scripts written for etcd's proxy work
 * unchanged.
 */
export const ignoredFlags = {
  ...Object.fromEntries(ignoredValues.map((name) => [name, Flags.string({ hidden: true })])),
  ...Object.fromEntries(ignoredSwitches.map((name) => [name, Flags.boolean({ hidden: true })])),
};

export function ignoredFlagsIn(flags: Readonly<Record<string, unknown>>): string[] {
  return [...ignoredValues, ...ignoredSwitches].filter((name) => flags[name] !== undefined);
}

/**
 * Removes from `argv` the flags of `etcd grpc-proxy` that this proxy does not support, if they are written as
 * `--flag=false` or `--flag=`. This runs before argument parsing, because the flags can appear with or
 * without a value.
 * @throws UsageError if an unsupported flag appears in any other form.
 */
export function dropUnsupportedFlags(argv: readonly string[]): string[] {
  return argv.filter((word) => {
    const [, name = "", value] = /^--?([a-z][a-z-]*)(?:=(.*))?$/s.exec(word) ?? [];
    if (!(unsupportedFlags as readonly string[]).includes(name)) return true;
    if (value === "false" || value === "") return false;
    throw new UsageError(
      `this proxy does not support --${name}`,
      "omit the unsupported flag, or connect clients directly to the members instead of the proxy",
    );
  });
}
