import assert from "node:assert/strict";

async function problemsIn(files: Record<string, string>): Promise<string> {
  const { findProblems } = await import(new URL("../../scripts/check-repository.js", import.meta.url).href);
  return findProblems(new Map(Object.entries(files))).join("\n");
}

describe("The repository check", () => {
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

  it("reports a comment or an unbounded loop in a block of commands", async () => {
    const inBlock = (line: string, language = "sh") =>
      problemsIn({ "a.md": `\`\`\`${language}\n${line}\n\`\`\`` });
    assert.equal(await inBlock("for i in {1..9}; do metastore put a#b ' # ' --until 1 && break; done"), "");
    assert.equal(await inBlock("name: n1 # a comment", "yaml"), "");
    assert.match(await inBlock("sleep 1 # waits"), /move the comment/);
    assert.match(await inBlock("npm start # serves", "text"), /move the comment/);
    assert.match(await inBlock("until false; do :; done"), /loop with a limit/);
    assert.match(await inBlock("cd a; while true; do :; done"), /loop with a limit/);
  });

  it("reports a read of history that discards its gaps without a reason", async () => {
    const withRead = (line: string) => problemsIn({ "src/a.ts": line });
    assert.equal(await withRead("const missing = new Missing();"), "");
    assert.equal(await withRead('read(query, ignoringGaps("the plan reports them"));'), "");
    assert.match(await withRead("read(query, new Missing());"), /state with ignoringGaps/);
    assert.match(await withRead("read(query, { onGap: () => undefined });"), /state with ignoringGaps/);
  });
});
