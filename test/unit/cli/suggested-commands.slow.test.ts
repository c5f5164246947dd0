/** Checks the source for suggested commands that would lack the user's connection flags or the name of the program. */

import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import ts from "typescript";
import { commands } from "../../../src/program.ts";

const root = new URL("../../../src/", import.meta.url);
const literalCommand = new RegExp(`(?<![.\\w/-])metastore (${Object.keys(commands).join("|")})(?![\\w-])`);

/** The files that name a command in a help text, a script, a dashboard or the description of a service. */
const proseFiles = /(tui\/.*|completion\/scripts|past-notices|archive-check|framework\/flags)\.ts$/;

/** Returns the place of each node that `isWrong` in the files that contain `pattern`. */
function find(files: string, pattern: RegExp, isWrong: (node: ts.Node, file: string) => boolean): string[] {
  const found: string[] = [];
  for (const file of globSync(files, { cwd: root }).map((each) => each.replaceAll("\\", "/"))) {
    const text = readFileSync(new URL(file, root), "utf8");
    if (!pattern.test(text)) continue;
    const visit = (node: ts.Node): void => {
      if (isWrong(node, file)) found.push(`${file}: ${node.getText().slice(0, 80)}`);
      ts.forEachChild(node, visit);
    };
    visit(ts.createSourceFile(file, text, ts.ScriptTarget.Latest, true));
  }
  return found;
}

function isInHelp(node: ts.Node): boolean {
  const isHelp = (each: ts.Node) =>
    /(description|summary|examples|help)$/i.test((each as ts.NamedDeclaration).name?.getText() ?? "");
  return ts.findAncestor(node, isHelp) !== undefined;
}

describe("The commands that the CLI suggests", () => {
  it("come from commandText, and are not written into a message", () => {
    const isLiteral = (node: ts.Node, file: string) =>
      (ts.isStringLiteral(node) || ts.isTemplateLiteralToken(node)) &&
      literalCommand.test(node.text) &&
      !proseFiles.test(file) &&
      !isInHelp(node);
    assert.deepEqual(find("{commands,cli,monitor,recorder}/**/*.ts", literalCommand, isLiteral), []);
  });

  it("are not built while a module loads, when the flags are still unknown", () => {
    const isEarly = (node: ts.Node) =>
      ts.isCallExpression(node) &&
      node.expression.getText() === "commandText" &&
      ts.findAncestor(node, ts.isFunctionLike) === undefined;
    assert.deepEqual(find("**/*.ts", /commandText\(/, isEarly), []);
  });
});
