/**
 * The libraries that implement age, find AWS credentials, sign S3 requests and connect through a proxy. The build puts this module
 * in a file of its own, which is imported on demand, so that it does not slow down the start of other commands.
 */

export { defaultProvider } from "@aws-sdk/credential-provider-node";
export { parseKnownFiles } from "@smithy/core/config";
export { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from "age-encryption";
export { Agent } from "agent-base";
export { AwsV4Signer } from "aws4fetch";
export { HttpsProxyAgent } from "https-proxy-agent";
export { getProxyForUrl } from "proxy-from-env";
