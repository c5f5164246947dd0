/** Members with a scripted membership, for testing the membership commands. */

import {
  createGrpcServer,
  createMethodTable,
  Operations,
  type Transport,
} from "../../../src/server/api/index.ts";
import { transportOptions } from "../../contract/transport-fixture.ts";
import { ScriptedMembers } from "../../support/scripted-members.ts";
import { startTestNode, type TestNode } from "../../support/test-node.ts";
import { tableOptions } from "../../unit/server/api/fake-call.ts";

/** A node that is served through the real gRPC API. */
export interface FakeMember {
  readonly node: TestNode;
  readonly members: ScriptedMembers;
  readonly endpoint: string;
}

const running: { node: TestNode; transport: Transport }[] = [];

/**
 * Starts a fake member. Its cluster has the member ids 2, 9 and a test node's default id, named m2, m9 and so
 * on.
 */
export async function startFakeMember(memberId?: bigint): Promise<FakeMember> {
  const node = await startTestNode({ memberId });
  const transport = createGrpcServer(createMethodTable(new Operations(node, tableOptions), tableOptions), {
    ...transportOptions,
    messageBytesMax: 2_097_152,
  });
  running.push({ node, transport });
  const port = await transport.listen();
  return { node, members: new ScriptedMembers(node), endpoint: `127.0.0.1:${port}` };
}

export async function stopFakeMembers(): Promise<void> {
  for (const { node, transport } of running.splice(0)) {
    await transport.close(0);
    node.watchHub.close();
  }
}
