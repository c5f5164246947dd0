/** Pastes the commands that the CLI suggests into real shells. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { connect } from "../../../src/client/index.ts";
import { shellWordOn } from "../../../src/lib/text/shell-word.ts";
import { findProgram } from "../../support/harness/index.ts";
import { skipIf } from "../../support/harness/skip.ts";
import { buildCli } from "../support/cli-build.ts";
import { cleanUp, metastore, startTestServer, temporaryFolder } from "../support/cli-process.ts";

const notes = [
  "Bob's fix for metastore import v1",
  'C:\\temp\\new "$HOME" `id` 100%!',
  "-old chart",
  "=ls",
  "first line\n\tit's 5% \\n \u001b[2J\u202e!",
];

describe("Suggested commands", function () {
  this.timeout(120_000);
  let endpoint: string;
  let client: ReturnType<typeof connect>;
  let folder: string;

  /** Runs a command as npx does. Only its flags name the server. */
  const run = (args: string[], stdin = "") =>
    metastore(["--endpoints", endpoint, ...args], { stdin, env: { npm_command: "exec" } });
  const paste = async (shell: string, line: string, env = {}): Promise<string> => {
    const options = { env: { PATH: `${folder}:${process.env["PATH"]}`, HOME: folder, ...env } };
    return (await promisify(execFile)(shell, ["-c", line], options)).stdout;
  };
  /** Returns the rest of the line that starts with this command and the endpoint. */
  const suggestionIn = (text: string, name: string): string => {
    const [line] = new RegExp(`npx metastore-kv ${name} --endpoints ${endpoint} .*`).exec(text) ?? [];
    assert.ok(line, text);
    assert.doesNotMatch(line, /[\p{Cc}\p{Cf}]/u);
    return line;
  };
  const stored = async (key: string) => (await client.kv.range(key)).kvs[0]?.value.toString();

  before(async () => {
    ({ endpoint } = await startTestServer());
    client = connect({ endpoints: endpoint });
    folder = temporaryFolder();
    const program = `"${process.execPath}" "${join(await buildCli(), "bin/run.js")}"`;
    writeFileSync(join(folder, "metastore"), `#!/bin/sh\nexec ${program} "$@"\n`, { mode: 0o755 });
    writeFileSync(join(folder, "npx"), '#!/bin/sh\nshift; exec metastore "$@"\n', { mode: 0o755 });
  });
  after(() => {
    client?.destroy();
    cleanUp();
  });

  for (const [shell, shellNotes] of Object.entries({
    sh: notes,
    bash: notes.slice(-1),
    zsh: notes.slice(-2),
  })) {
    describe(`in ${shell}`, () => {
      before(function () {
        skipIf(this, findProgram(shell) === undefined && `${shell} is not on the PATH`);
      });

      it("keep each character of a word", async () => {
        const characters = Array.from({ length: 160 }, (_, code) => String.fromCharCode(code + 1));
        const words = [
          ...notes,
          ...characters.flatMap((each) => [each, `${each}ls`, `a${each}`, `${each}\t${each}1${each}`]),
        ];
        const quoted = words.map((word) => shellWordOn("linux", word)).join(" ");
        assert.deepEqual((await paste(shell, `printf '%s\\0' ${quoted}`)).split("\0").slice(0, -1), words);
      });

      for (const [index, note] of shellNotes.entries())
        it(`undo the note ${JSON.stringify(note)} under a prefix that starts with a dash`, async () => {
          const prefix = `-${shell} ${index}/`;
          const key = `${prefix}k`;
          await client.put(key, "good");
          await client.put(key, "bad", { note });
          await client.put(key, "later", { note: "later" });
          const { stdout, stderr } = await run(["undo", "--all", `--note=${note}`, "--yes", "--", prefix]);
          await paste(shell, suggestionIn(`${stdout}${stderr}`, "undo").replace(" undo ", " undo --yes "));
          assert.equal(await stored(key), "good");
        });
    });
  }

  it("name each of several notes as it was written", async () => {
    await client.put("notes/a", "1", { note: "move C:\\a" });
    await client.put("notes/b", "1", { note: "move C:\\b" });
    const { stderr } = await run(["undo", "--all", "notes/", "--note", "move", "--yes"]);
    const [flag] = /--note '[^']*a'/.exec(stderr) ?? assert.fail(stderr);
    await paste("sh", `metastore undo --endpoints ${endpoint} --all notes/ --yes ${flag}`);
    assert.deepEqual([await stored("notes/a"), await stored("notes/b")], [undefined, "1"]);
  });

  it("name a binary key that starts with a dash", async () => {
    await client.kv.put(Buffer.from("-it's\xff\x1b/a", "latin1"), "found");
    const { stderr } = await run(["get", "--", "-it's\\xff\\x1b"]);
    assert.match(await paste("sh", suggestionIn(stderr, "get")), /found/);
  });

  it("name a role that starts with a dash, and have the flags of a batch", async () => {
    const name = "-o'brien metastore get";
    const { stderr } = await run(["batch"], `role revoke -- "${name}" k\n`);
    assert.match(stderr, new RegExp(`npx metastore-kv role list --endpoints ${endpoint}\n`));
    await run(["role", "add", "--", name]);
    const revoked = await run(["role", "revoke", "--", name, "k"]);
    await paste("sh", suggestionIn(revoked.stderr, "role show").replace(/"$/, ""));
  });

  it("restore only the removed user if its name has a star", async () => {
    for (const name of ["*.example", "www.example"]) await run(["user", "add", name, "--no-password"]);
    const removed = await run(["user", "remove", "*.example", "--yes"]);
    await run(["user", "remove", "www.example", "--yes"]);
    const command = suggestionIn(removed.stderr, "undo");
    const selected = await paste("sh", `${command} --dry-run -o json`);
    assert.match(selected, /\*\.example/);
    assert.doesNotMatch(selected, /www\.example/);
  });

  it("name the destination of a mirror that has stopped at its quota", async () => {
    const source = await startTestServer();
    await metastore(["batch", "--endpoints", source.endpoint], { stdin: "put full/a 1\nput full/b 1\n" });
    await run(["quota", "set", "full/", "--max-keys", "1"]);
    const clusters = ["--from", source.endpoint, "--to", endpoint];
    const { stderr } = await metastore(["mirror", ...clusters, "--prefix", "full/", "--once"]);
    assert.ok(stderr.includes(`"metastore quota list --endpoints ${endpoint}"`), stderr);
  });

  it("have the name of the program in an error of the server's code", async () => {
    const { stderr } = await metastore(["snapshot", "status", folder], { env: { npm_command: "exec" } });
    assert.match(stderr, /^Try: .* npx metastore-kv snapshot save/m);
  });
});
