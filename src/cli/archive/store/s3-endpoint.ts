/** Computes the address of a bucket by the AWS SDK's rules for general purpose buckets. */

import { UsageError } from "../../../lib/errors.ts";
import type { Environment } from "../../../lib/settings.ts";

/** The part of a name such as fips-us-gov-west-1 that asks for FIPS. */
const FIPS_NAME = /^fips-|-fips$/;

/** Returns the bucket's URL without a trailing slash, and the region of its signatures. Throws UsageError for an invalid setting. */
export async function endpointOf(
  bucket: string,
  env: Environment,
  profile: Environment,
): Promise<{ readonly bucketUrl: string; readonly region: string }> {
  const { partition } = await import("./libraries.ts");
  const isOn = (name: string) => /^true$/i.test(env[`AWS_${name.toUpperCase()}`] || profile[name] || "");
  const named = env["AWS_REGION"] || env["AWS_DEFAULT_REGION"] || profile["region"] || "us-east-1";
  if (!/^[\w-]+$/.test(named))
    throw new UsageError(
      `the region ${JSON.stringify(named)} is invalid`,
      "Set AWS_REGION to a name such as eu-west-1.",
    );
  const region = named.replace(FIPS_NAME, "").replace(/^aws-global$/, "us-east-1");
  const isFips = FIPS_NAME.test(named) || isOn("use_fips_endpoint");
  const isDualStack = isOn("use_dualstack_endpoint");
  const endpoint = isOn("ignore_configured_endpoint_urls")
    ? undefined
    : env["AWS_ENDPOINT_URL_S3"] ||
      env["AWS_ENDPOINT_URL"] ||
      profile["s3.endpoint_url"] ||
      profile["endpoint_url"];
  if (endpoint && (isFips || isDualStack))
    throw new UsageError(
      `a custom S3 endpoint cannot be combined with ${isFips ? "FIPS" : "dual-stack"} endpoints`,
      `Set AWS_USE_${isFips ? "FIPS" : "DUALSTACK"}_ENDPOINT=false, or unset AWS_ENDPOINT_URL.`,
    );
  const { name, dnsSuffix } = partition(region);
  if (isFips && name === "aws-cn")
    throw new UsageError(`S3 has no FIPS endpoint in ${region}`, "Set AWS_USE_FIPS_ENDPOINT=false.");
  const url = parseEndpoint(
    endpoint || `https://s3${isFips ? "-fips" : ""}${isDualStack ? ".dualstack" : ""}.${region}.${dnsSuffix}`,
  );
  const style = env["AWS_S3_ADDRESSING_STYLE"] || profile["s3.addressing_style"] || "auto";
  if (!/^(auto|virtual|path)$/.test(style))
    throw new UsageError(
      `the addressing style ${JSON.stringify(style)} is invalid`,
      "Set AWS_S3_ADDRESSING_STYLE, or addressing_style in the profile, to auto, virtual or path.",
    );
  // Amazon's wildcard certificate does not cover a name with dots.
  const isVirtual = style === "virtual" || (style === "auto" && !endpoint && /^[a-z0-9-]+$/.test(bucket));
  const bucketUrl = isVirtual ? url.replace("://", `://${bucket}.`) : `${url}/${bucket}`;
  if (!URL.canParse(bucketUrl))
    throw new UsageError(
      `${bucketUrl} is not a valid address`,
      "For an endpoint with an IP address, set AWS_S3_ADDRESSING_STYLE=path.",
    );
  return { bucketUrl, region };
}

function parseEndpoint(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.href !== url.origin + url.pathname) {
    // The text is not shown, because it may contain a password.
    throw new UsageError(
      "the S3 endpoint is not an http or https URL, or has a user, a password or a query",
      "Set AWS_ENDPOINT_URL to a URL such as https://s3.example.com:9000.",
    );
  }
  return url.href.replace(/\/+$/, "");
}
