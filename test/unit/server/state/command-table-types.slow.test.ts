/** Compiles a copy of the state machine with deliberate omissions, and checks that the compiler reports each. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { commandTable } from "../../../../src/server/state/commands/command-table.ts";
import { repositoryRoot } from "../../../support/harness/programs.ts";

const STATE_LAYERS = ["raft", "storage", "auth", "mvcc", "lease", "state"];
const MESSAGES = "src/codec/messages.generated.ts";
const TABLE = "src/server/state/commands/command-table.ts";

const kinds = Object.keys(commandTable);
const parts = [
  ...new Set([
    ...["authorize", "readSet", "isWellFormed", "validateForwarded", "apply", "describe"],
    ...Object.values(commandTable).flatMap((spec) => Object.keys(spec)),
  ]),
];

/** Returns a module that assigns a complete row for each kind, and then a row without each part. */
function rowsModule(): string {
  const row = (kind: string) => `(typeof commandTable)["${kind}"]`;
  return [
    `import { commandTable } from "./${TABLE}";`,
    ...kinds.flatMap((kind) =>
      ["nothing", ...parts].map(
        (part) =>
          `export const ${kind}_${part}: ${row(kind)} = commandTable.${kind} as Omit<${row(kind)}, "${part}">;`,
      ),
    ),
  ].join("\n");
}

describe("The compiler", () => {
  /** The compiler's errors, each with the text of its source line. */
  let errors: { file: string; source: string; message: string }[];

  before(function () {
    this.timeout(120_000);
    const project = mkdtempSync(join(tmpdir(), "metastore-command-types-"));
    const read = (file: string): string => readFileSync(join(project, file), "utf8");
    const insertAfter = (file: string, anchor: string, text: string): void => {
      assert.ok(read(file).includes(anchor), `${file} no longer contains ${anchor}`);
      writeFileSync(join(project, file), read(file).replace(anchor, anchor + text));
    };
    try {
      const folders = ["src/lib", "src/codec", ...STATE_LAYERS.map((name) => `src/server/${name}`)];
      for (const path of ["package.json", ...folders])
        cpSync(join(repositoryRoot, path), join(project, path), { recursive: true });
      symlinkSync(join(repositoryRoot, "node_modules"), join(project, "node_modules"), "junction");
      const config = {
        extends: join(repositoryRoot, "tsconfig.json"),
        include: ["rows.ts", "src/server/state"],
      };
      writeFileSync(join(project, "tsconfig.json"), JSON.stringify(config));
      writeFileSync(join(project, "rows.ts"), rowsModule());
      insertAfter(MESSAGES, "export type Command =", ' | { readonly kind: "withoutRow" }');
      insertAfter("src/codec/custom-fields.ts", "export const authChangeKinds = [", '"userRename",');
      insertAfter(MESSAGES, "export type RequestOp =", ' | { case: "increment"; request: PutRequest }');
      const compiler = join(repositoryRoot, "node_modules/typescript-native/bin/tsc");
      const { stdout } = spawnSync(process.execPath, [compiler, "-p", ".", "--pretty", "false"], {
        cwd: project,
        encoding: "utf8",
      });
      errors = [...stdout.matchAll(/^(\S+)\((\d+),\d+\): error (.*)$/gm)].map(
        ([, file = "", line, message = ""]) => ({
          file,
          source: read(file).split("\n")[Number(line) - 1] ?? "",
          message,
        }),
      );
    } finally {
      rmSync(project, { recursive: true, force: true });
    }
  });

  function assertReported(file: string, pattern: RegExp): void {
    const found = errors
      .filter((error) => error.file === file)
      .map(({ source, message }) => `${source}: ${message}`);
    assert.ok(
      found.some((text) => pattern.test(text)),
      `no error in ${file} matches ${pattern}:\n${found.join("\n")}`,
    );
  }

  it("rejects a row of any kind of command that lacks any one part, and accepts a complete row", () => {
    assert.deepEqual(
      errors.filter(({ file }) => file === "rows.ts").map(({ source }) => /const (\w+)/.exec(source)?.[1]),
      kinds.flatMap((kind) => parts.map((part) => `${kind}_${part}`)),
    );
  });

  it("rejects a kind of command that has no row in the table", () => {
    assertReported(TABLE, /Property 'withoutRow' is missing/);
  });

  it("rejects a kind of auth change that is not applied", () => {
    assertReported("src/server/auth/auth-store.ts", /"userRename"/);
  });

  it("rejects a transaction operation without authorization, read set, cost or apply function", () => {
    assertReported("src/server/state/authorizer.ts", /"increment"/);
    assertReported("src/server/mvcc/prefetch.ts", /"increment"/);
    assertReported("src/server/mvcc/quota/quota-cost.ts", /function operationCost/);
    assertReported("src/server/mvcc/txn/txn.ts", /"increment"/);
  });
});
