/**
 * The libraries that sign S3 requests and implement age. The build puts this module in a file of its own, which is
 * imported on demand, so that it does not slow down the start of other commands.
 */

export { Decrypter, Encrypter, generateX25519Identity, identityToRecipient } from "age-encryption";
export { AwsV4Signer } from "aws4fetch";
