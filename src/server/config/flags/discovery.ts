/**
 * Declares the `metastore serve` flags for cluster discovery. flags.ts merges them into the full flag table.
 */

import type { FlagSpec } from "./flag-spec.ts";

/** Flags for finding the members of a new cluster through a discovery service or DNS. */
export const discoveryFlags: readonly FlagSpec[] = [
  {
    name: "discovery-endpoints",
    family: "etcd",
    group: "CLUSTER",
    type: "list",
    default: "",
    support: "supported",
    help:
      "Endpoints of the discovery service: an existing cluster through which the members of a new cluster " +
      "find each other. An alternative to --initial-cluster.",
  },
  {
    name: "discovery-token",
    family: "etcd",
    group: "CLUSTER",
    type: "string",
    default: "",
    support: "supported",
    help:
      "Name of the new cluster in the discovery service. The key /_etcd/registry/TOKEN/_config/size there " +
      "must hold the number of members.",
  },
  {
    name: "discovery-srv",
    family: "etcd",
    group: "CLUSTER",
    type: "string",
    default: "",
    support: "supported",
    help:
      "DNS domain whose SRV records list the members of a new cluster: _etcd-server._tcp for http, or " +
      "_etcd-server-ssl._tcp for https.",
  },
  {
    name: "discovery-srv-name",
    family: "etcd",
    group: "CLUSTER",
    type: "string",
    default: "",
    support: "supported",
    help:
      "Suffix that selects one of several clusters in the --discovery-srv domain, as in " +
      "_etcd-server-NAME._tcp.",
  },
  {
    name: "discovery-dial-timeout",
    family: "etcd",
    group: "CLUSTER",
    type: "duration",
    default: "2s",
    support: "supported",
    help: "Timeout for connecting to the discovery service.",
  },
  {
    name: "discovery-request-timeout",
    family: "etcd",
    group: "CLUSTER",
    type: "duration",
    default: "5s",
    support: "supported",
    help: "Timeout for a request to the discovery service.",
  },
  {
    name: "discovery-insecure-transport",
    family: "etcd",
    group: "CLUSTER",
    type: "boolean",
    default: "true",
    support: "supported",
    help: "Connect to the discovery service without TLS, unless an endpoint starts with https://.",
  },
  {
    name: "discovery-insecure-skip-tls-verify",
    family: "etcd",
    group: "CLUSTER",
    type: "boolean",
    default: "false",
    support: "supported",
    help: "Do not verify the discovery service's certificate. Insecure; use it only for testing.",
  },
  {
    name: "discovery-cacert",
    family: "etcd",
    group: "CLUSTER",
    type: "string",
    default: "",
    support: "supported",
    help: "CA file (PEM) for verifying the discovery service's certificate.",
  },
  {
    name: "discovery-cert",
    family: "etcd",
    group: "CLUSTER",
    type: "string",
    default: "",
    support: "supported",
    help: "Client certificate file (PEM) to present to the discovery service.",
  },
  {
    name: "discovery-key",
    family: "etcd",
    group: "CLUSTER",
    type: "string",
    default: "",
    support: "supported",
    help: "Private key file (PEM) for --discovery-cert.",
  },
  {
    name: "discovery-user",
    family: "etcd",
    group: "CLUSTER",
    type: "string",
    default: "",
    support: "supported",
    help: "User for authenticating to the discovery service, as NAME or NAME:PASSWORD.",
  },
  {
    name: "discovery-password",
    family: "etcd",
    group: "CLUSTER",
    type: "string",
    default: "",
    support: "supported",
    help: "Password for --discovery-user.",
  },
];
