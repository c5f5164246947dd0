/**
 * The libraries that implement age, find AWS credentials and endpoints, sign S3 requests, classify their errors and connect through a
 * proxy. This module is imported on demand, so that other commands start quickly.
 */

export { partition } from "@aws-sdk/core/client";
export { fromHttp } from "@aws-sdk/credential-provider-http";
export { fromIni } from "@aws-sdk/credential-provider-ini";
export { defaultProvider } from "@aws-sdk/credential-provider-node";
export { parseKnownFiles } from "@smithy/core/config";
export { isThrottlingError, isTransientError } from "@smithy/core/retry";
export { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from "age-encryption";
export { Agent } from "agent-base";
export { AwsV4Signer } from "aws4fetch";
export { HttpsProxyAgent } from "https-proxy-agent";
export { getProxyForUrl } from "proxy-from-env";
