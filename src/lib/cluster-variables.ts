/** Decides which environment variables apply to which servers, for the CLI and the client library. */

import { serverAddressOf, splitAddresses } from "./addresses.ts";
import type { Environment } from "./settings.ts";

const clusterVariable =
  /^(METASTORE|ETCDCTL)_(ENDPOINTS|CACERT|CERT|KEY|INSECURE_SKIP_TLS_VERIFY|USER|PASSWORD|ARCHIVE|IDENTITY)$/;

/** Removes the variables that hold the address, TLS settings, credentials and archive of a cluster, except those to keep. */
export function withoutClusterVariables(
  environment: Environment,
  isKept: (name: string) => boolean = () => false,
): Environment {
  return Object.fromEntries(
    Object.entries(environment).filter(([name]) => !clusterVariable.test(name) || isKept(name)),
  );
}

/**
 * Removes the variables that were set for other servers than `endpoints`, which is a comma-separated list.
 *
 * The ETCDCTL_ variables belong to ETCDCTL_ENDPOINTS. The METASTORE_ variables belong to METASTORE_ENDPOINTS, or else
 * to METASTORE_CONTEXT, or else to ETCDCTL_ENDPOINTS. Variables that belong to nothing are kept. So are the CA
 * certificates, without which the connection could fall back to plain text.
 */
export function variablesFor(endpoints: string, environment: Environment): Environment {
  const { METASTORE_ENDPOINTS, ETCDCTL_ENDPOINTS, METASTORE_CONTEXT } = environment;
  const isTls = (prefix: string): boolean =>
    Boolean(environment[`${prefix}_CACERT`] || environment[`${prefix}_CERT`]);
  const listed = METASTORE_ENDPOINTS || (METASTORE_CONTEXT ? undefined : ETCDCTL_ENDPOINTS);
  const isMetaStoreKept = listed
    ? listsAll(listed, endpoints, isTls("METASTORE") || (!METASTORE_ENDPOINTS && isTls("ETCDCTL")))
    : !METASTORE_CONTEXT;
  const isEtcdctlKept = !ETCDCTL_ENDPOINTS || listsAll(ETCDCTL_ENDPOINTS, endpoints, isTls("ETCDCTL"));
  return withoutClusterVariables(
    environment,
    (name) => name.endsWith("_CACERT") || (name.startsWith("ETCDCTL_") ? isEtcdctlKept : isMetaStoreKept),
  );
}

/**
 * Returns whether `listed` has every address of `endpoints`, and none of those would lose its TLS.
 * @param isTls - Whether an address without a scheme uses TLS.
 */
function listsAll(listed: string, endpoints: string, isTls: boolean): boolean {
  const parse = (list: string) =>
    splitAddresses(list).map((text) => {
      const [, scheme, rest = ""] = /^(?:(https?):\/\/)?(.*)$/is.exec(text)!;
      const address = serverAddressOf(rest)?.name ?? rest;
      return { address, isSecure: scheme ? scheme.toLowerCase() === "https" : isTls };
    });
  const known = parse(listed);
  return parse(endpoints).every(({ address, isSecure }) =>
    known.some((each) => each.address === address && (isSecure || !each.isSecure)),
  );
}
