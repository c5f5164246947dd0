import { Flags } from "@oclif/core";
import { UsageError } from "../../lib/errors.ts";

const ignoredValues = [
  ...["data-dir", "metrics-addr", "max-recv-bytes", "max-send-bytes", "max-concurrent-streams"],
  ...["dial-keepalive-time", "dial-keepalive-timeout", "resolver-ttl", "self-signed-cert-validity"],
  ...["grpc-keepalive-interval", "grpc-keepalive-min-time", "grpc-keepalive-timeout"],
] as const;
const ignoredSwitches = [
  ...["debug", "enable-pprof", "experimental-enable-grpc-logging", "permit-without-stream"],
] as const;
/** Who gives one of these counts on what it does. */
const missing = [
  ...["auto-tls", "client-crl-file", "discovery-srv", "discovery-srv-name", "experimental-leasing-prefix"],
  ...["experimental-serializable-ordering", "insecure-discovery", "listen-cipher-suites", "namespace"],
  "resolver-prefix",
] as const;

/** Those of etcd's proxy that do nothing here, so that units and scripts for it need no change. */
export const ignoredFlags = {
  ...Object.fromEntries(ignoredValues.map((name) => [name, Flags.string({ hidden: true })])),
  ...Object.fromEntries(ignoredSwitches.map((name) => [name, Flags.boolean({ hidden: true })])),
};

export function ignoredOf(flags: Readonly<Record<string, unknown>>): string[] {
  return [...ignoredValues, ...ignoredSwitches].filter((name) => flags[name] !== undefined);
}

/**
 * Throws UsageError for a flag that would do something in etcd's proxy. Before the flags are read: it may have a value, or none.
 * One that is switched off, or empty, is left out of what is answered.
 */
export function withoutMissing(argv: readonly string[]): string[] {
  return argv.filter((word) => {
    const [, name = "", value] = /^--?([a-z][a-z-]*)(?:=(.*))?$/s.exec(word) ?? [];
    if (!(missing as readonly string[]).includes(name)) return true;
    if (value === "false" || value === "") return false;
    throw new UsageError(
      `this proxy has no --${name}, and would not do what it is for`,
      "leave it out, or have clients speak to the members themselves",
    );
  });
}
