import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

const read = (path: string): string => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");

/** Returns the paragraphs, list items and tables of a document, each on one line. */
function statementsOf(document: string): string[] {
  return read(document)
    .split(/\n\n|\n(?=- )/)
    .map((block) => block.replaceAll(/\s+/g, " ").trim())
    .filter((block) => !block.startsWith("#"));
}

const sections = read("docs/internals/claims.md").split("\n## ").slice(1);

for (const [at, document] of ["SECURITY.md", "docs/concepts/guarantees.md"].entries()) {
  describe(`The claims of ${document}`, () => {
    const statements = statementsOf(document);
    const rows = (sections[at] ?? "")
      .split("\n")
      .filter((line) => line.startsWith("|"))
      .slice(2)
      .map((line) => line.split("|").map((cell) => cell.trim()))
      .map(([, claim = "", file = "", title = ""]) => ({ claim, file: file.slice(1, -1), title }));

    it("are all listed in docs/internals/claims.md", () => {
      assert.deepEqual(
        statements.filter((statement) => !rows.some(({ claim }) => statement.includes(claim))),
        [],
      );
    });

    it("include every claim that docs/internals/claims.md quotes", () => {
      assert.deepEqual(
        rows.filter(({ claim }) => !statements.some((statement) => statement.includes(claim))),
        [],
      );
    });

    it("are mapped to tests that exist", () => {
      assert.deepEqual(
        rows.filter(({ file, title }) => file !== "" && !read(`test/${file}`).includes(title)),
        [],
      );
    });
  });
}
