/** The server side of the `metastorepb.Quota` service, which manages the quotas per prefix. */

import {
  encodeQuotaChangeResponse,
  encodeQuotaListResponse,
  type QuotaListResponse,
} from "../../../codec/index.ts";
import { prefixEnd } from "../../../lib/bytes.ts";
import { hasRetention } from "../../config/index.ts";
import { assertValidQuota, type CommandOf } from "../../state/index.ts";
import type { Handlers } from "../dispatch/rpc-table.ts";
import type { Operations } from "../operations.ts";
import { completeHeader, headerAt } from "../response-header.ts";
import type { CallContext } from "../transport/transport.ts";
import type { ServiceContext } from "./shared/service-context.ts";

/** Creates the handlers of the Quota service. */
export function createQuotaService({ node, operations }: ServiceContext): Handlers<"metastorepb.Quota"> {
  const change = async (
    command: CommandOf<"quotaSet" | "quotaRemove">,
    call: CallContext,
  ): Promise<Buffer> => {
    const response = await operations.propose<"quotaSet" | "quotaRemove">(command, call);
    return encodeQuotaChangeResponse(completeHeader(response, node));
  };
  return {
    QuotaSet: (request, call) => {
      assertValidQuota(request);
      return change({ kind: "quotaSet", request }, call);
    },
    QuotaRemove: (request, call) => change({ kind: "quotaRemove", request }, call),
    QuotaList: async (_request, call) => encodeQuotaListResponse(await listQuotas(operations, call)),
  };
}

/** Returns the quotas of the prefixes under which the caller may read every key. The read is linearizable. */
export async function listQuotas(
  { node, credentials }: Operations,
  call: CallContext,
): Promise<QuotaListResponse> {
  await node.reads.waitForReadIndex();
  const statuses = await node.prefixQuotas.list();
  const { authorizer } = node;
  const quotas = await credentials.authorize(
    call,
    (caller) => authorizer.assertKnown(caller),
    (caller) =>
      statuses.filter(({ rule: { prefix } }) =>
        authorizer.mayRead({ key: prefix, rangeEnd: prefixEnd(prefix) }, caller),
      ),
  );
  const isCompactionAutomatic = hasRetention(node.settings.autoCompaction);
  return { header: headerAt(node.kv.currentRevision, node), quotas, isCompactionAutomatic };
}
