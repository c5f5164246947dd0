/** The flags for discovery, elections, membership changes and log retention. */

import { ruleInput, setting } from "./flag-spec.ts";
import { asBoolean, asClampedInteger, asDurationMs, asList, asOptionalText, asText } from "./parsers.ts";

export const clusterFlags = {
  discoveryEndpoints: ruleInput("discovery-endpoints", "etcd", "CLUSTER", {
    parser: asList,
    help:
      "Endpoints of the discovery service: an existing cluster through which the members of a new cluster " +
      "find each other. An alternative to --initial-cluster.",
  }),
  discoveryToken: ruleInput("discovery-token", "etcd", "CLUSTER", {
    parser: asText,
    help:
      "Name of the new cluster in the discovery service. The key /_etcd/registry/TOKEN/_config/size there " +
      "must hold the number of members.",
  }),
  discoverySrv: ruleInput("discovery-srv", "etcd", "CLUSTER", {
    parser: asText,
    help:
      "DNS domain whose SRV records list the members of a new cluster: _etcd-server._tcp for http, or " +
      "_etcd-server-ssl._tcp for https.",
  }),
  discoverySrvName: ruleInput("discovery-srv-name", "etcd", "CLUSTER", {
    parser: asText,
    help:
      "Suffix that selects one of several clusters in the --discovery-srv domain, as in " +
      "_etcd-server-NAME._tcp.",
  }),
  discoveryDialTimeoutMs: ruleInput("discovery-dial-timeout", "etcd", "CLUSTER", {
    parser: asDurationMs({ zero: 2_000 }),
    default: "2s",
    help: "Timeout for connecting to the discovery service.",
  }),
  discoveryRequestTimeoutMs: ruleInput("discovery-request-timeout", "etcd", "CLUSTER", {
    parser: asDurationMs({ zero: 5_000 }),
    default: "5s",
    help: "Timeout for a request to the discovery service.",
  }),
  discoveryInsecureTransport: ruleInput("discovery-insecure-transport", "etcd", "CLUSTER", {
    parser: asBoolean,
    default: "true",
    help: "Connect to the discovery service without TLS, unless an endpoint starts with https://.",
  }),
  discoveryInsecureSkipTlsVerify: ruleInput("discovery-insecure-skip-tls-verify", "etcd", "CLUSTER", {
    parser: asBoolean,
    default: "false",
    help: "Do not verify the discovery service's certificate. Insecure; use it only for testing.",
  }),
  discoveryCacert: ruleInput("discovery-cacert", "etcd", "CLUSTER", {
    parser: asOptionalText,
    help: "CA file (PEM) for verifying the discovery service's certificate.",
  }),
  discoveryCert: ruleInput("discovery-cert", "etcd", "CLUSTER", {
    parser: asOptionalText,
    help: "Client certificate file (PEM) to present to the discovery service.",
  }),
  discoveryKey: ruleInput("discovery-key", "etcd", "CLUSTER", {
    parser: asOptionalText,
    help: "Private key file (PEM) for --discovery-cert.",
  }),
  discoveryUser: ruleInput("discovery-user", "etcd", "CLUSTER", {
    parser: asText,
    help: "User for authenticating to the discovery service, as NAME or NAME:PASSWORD.",
  }),
  discoveryPassword: ruleInput("discovery-password", "etcd", "CLUSTER", {
    parser: asText,
    help: "Password for --discovery-user.",
  }),
  isPreVote: setting("pre-vote", "etcd", "CLUSTER", {
    parser: asBoolean,
    default: "true",
    help:
      "Run Raft's pre-vote phase before an election, so that a member that cannot win does not disrupt the " +
      "cluster.",
  }),
  isElectionTickAdvanced: setting("initial-election-tick-advance", "etcd", "CLUSTER", {
    parser: asBoolean,
    default: "true",
    help: "Shorten the first election timeout after startup, so that a cluster elects a leader sooner.",
  }),
  isStrictReconfig: setting("strict-reconfig-check", "etcd", "CLUSTER", {
    parser: asBoolean,
    default: "true",
    help: "Reject membership changes that would cause a loss of quorum.",
  }),
  learnersMax: setting("max-learners", "etcd", "CLUSTER", {
    parser: asClampedInteger({ max: 1_000 }),
    default: "1",
    help: "Maximum number of learners (non-voting members) in the cluster.",
  }),
  snapshotCatchUpEntries: setting("snapshot-catchup-entries", "etcd", "STORAGE", {
    parser: asClampedInteger({ zero: 5_000 }),
    default: "5000",
    help: "Number of applied log entries to keep, so that slightly lagging followers can catch up without receiving a snapshot. Fewer are kept if they are large.",
  }),
};
