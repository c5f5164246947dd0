/** The check of `metastore doctor` for disabled authentication. */

import type { MetaStoreError } from "../../client/index.ts";
import { docsPointer } from "../../lib/docs-pointer.ts";
import type { Command } from "../../lib/text/command-text.ts";
import { failureText } from "../../monitor/index.ts";
import { type Examination, isDenied, isInSync } from "./examination.ts";
import type { Outcome, Step } from "./finding.ts";

export async function checkAuthentication(examination: Examination): Promise<Outcome[]> {
  const { commands, deadline } = examination;
  const voter = (await examination.progress).find((each) => isInSync(each) && !each.member.isLearner);
  if (!(await examination.hasQuorum) || voter === undefined)
    return [
      {
        notChecked:
          "reading the authentication status requires a confirmed quorum and an up-to-date voting member",
      },
    ];
  const { auth } = voter.member.client;
  let roles: readonly string[] | undefined;
  try {
    if ((await auth.status({ timeoutMs: deadline.timeoutMs })).isEnabled) return [];
    roles = await auth.userGet("root", { timeoutMs: deadline.timeoutMs });
  } catch (thrown) {
    const error = thrown as MetaStoreError;
    // Only a cluster with authentication rejects credentials.
    if (isDenied(error)) return [];
    if (error.etcdCode !== "userNotFound")
      return [{ notChecked: `the request failed (${failureText(error)})` }];
  }
  const step = (text: string, ...words: Command): Step => ({ text, command: commands.connected(words) });
  const fix: Step[] = [
    {
      text: `Create users and roles for your applications first, or they are locked out. See ${docsPointer("guides/authentication.md")}.`,
    },
  ];
  if (roles === undefined) {
    const text = "Write a new password to the file root.password, and add the user root.";
    fix.push(step(text, "user add", "root", ["--new-password-file", "root.password"]));
  }
  if (!roles?.includes("root"))
    fix.push(step("Grant the role root to the user root.", "user grant", "root", "root"));
  fix.push(step("Enable authentication.", "auth enable"));
  const message =
    "Authentication is off, so every client that a member serves may read and change all keys and members.";
  return [{ id: "auth-disabled", message, fix }];
}
