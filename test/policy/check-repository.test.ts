import assert from "node:assert/strict";

async function problemsIn(files: Record<string, string>): Promise<string> {
  const { findProblems } = await import(new URL("../../scripts/check-repository.js", import.meta.url).href);
  return findProblems(new Map(Object.entries(files))).join("\n");
}

const folderWith = (folder: string, count: number) =>
  Object.fromEntries(
    Array.from({ length: count }, (_, index) => [`${folder}/file${index}.ts`, "// A module."]),
  );

describe("The repository check", () => {
  it("reports a folder with too many source files (more than 16, or more than 3 directly in src/server)", async () => {
    assert.equal(await problemsIn({ ...folderWith("src/a", 16), ...folderWith("src/server", 3) }), "");
    assert.match(await problemsIn(folderWith("src/a", 17)), /^src\/a: has 17 source files/);
    assert.match(await problemsIn(folderWith("src/server", 4)), /^src\/server: has 4 source files/);
  });

  it("accepts any number of top-level commands", async () => {
    assert.equal(await problemsIn(folderWith("src/commands", 17)), "");
  });

  it("reports a hand-written file with more than 600 lines", async () => {
    assert.equal(
      await problemsIn({ "a.ts": "f();\n".repeat(600), "b.generated.ts": "f();\n".repeat(601) }),
      "",
    );
    assert.match(await problemsIn({ "a.ts": "f();\n".repeat(601) }), /^a\.ts: has 601 lines/);
  });

  it("reports a hand-written file in src/ that does not start with a comment", async () => {
    assert.equal(await problemsIn({ "src/a.ts": "/** A module. */", "src/b.js": "// A module." }), "");
    assert.equal(
      await problemsIn({ "src/a.generated.ts": "f();", "src/a.md": "Text", "test/a.ts": "f();" }),
      "",
    );
    for (const path of ["src/a.ts", "src/a/b.tsx", "src/a.js"]) {
      const problems = await problemsIn({ [path]: 'import "b";\n/** A module. */' });
      assert.match(problems, /^src\/\S+: does not start with a comment/);
    }
  });

  it("reports a comment or document that cites a missing file", async () => {
    assert.equal(
      await problemsIn({ "src/wal/scan.ts": "// A module.", "a.ts": "/** See wal/scan.ts and src/wal. */" }),
      "",
    );
    assert.match(await problemsIn({ "a.ts": "/** See notes.md. */" }), /^a\.ts: cites notes\.md/);
    assert.match(await problemsIn({ "a.md": "See `src/gone`." }), /^a\.md: cites src\/gone/);
  });

  it("reports a Markdown link to a missing file or heading", async () => {
    const withLink = (link: string) =>
      problemsIn({ "docs/a.md": `[x](${link})`, "b.md": "## Back up `now`" });
    assert.equal(await withLink("../b.md#back-up-now"), "");
    assert.match(await withLink("b.md"), /the link to b\.md is broken/);
    assert.match(await withLink("../b.md#restore"), /the link to \.\.\/b\.md#restore is broken/);
  });
});
