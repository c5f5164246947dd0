/** Runs the commands of a page of the documentation from top to bottom, in a new shell beside a decoy cluster. */
import { repositoryRoot } from "../../support/harness/index.ts";
import { readCommandBlocks } from "../cluster/harness/index.ts";
import { openTerminalBesideDecoy } from "./decoy.ts";

/** Replaces `npm install --prefix DIR`, because the package is already built, and jq if it is missing. */
const stubs = `
npm() { [ "$1" != install ] || { mkdir -p "$3/node_modules" && ln -s "${repositoryRoot}" "$3/node_modules/metastore-kv"; }; }
command -v jq || jq() { cat >/dev/null; [[ $* == *@sh* ]] || echo blue; }
`;

/**
 * Returns the output of the commands in the Markdown file at `path`. Rejects if a command fails or reaches the decoy.
 *
 * @param fault - Commands that run before those of the page.
 */
export async function runPage(path: string, fault = ""): Promise<string> {
  const { terminal, decoyPort, close } = await openTerminalBesideDecoy();
  try {
    await terminal.type(stubs + fault);
    let output = "";
    for (const block of [...readCommandBlocks(path).values()].flat()) {
      // The dashboard needs a real terminal. test/integration/commands/terminal.test.ts covers it.
      if (block.includes("--tui")) continue;
      // A reader replaces `ID` with the ID that the last command has printed.
      const id = [...output.matchAll(/^To undo this: metastore undo (\S+)$/gm)].at(-1)?.[1] ?? "ID";
      output += await terminal.type(
        block.replace(/:2379\b/g, `:${decoyPort}`).replace("metastore undo ID", `metastore undo ${id}`),
      );
    }
    return output;
  } finally {
    await close();
  }
}
