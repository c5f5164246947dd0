/** Finds a command that does not use the shared definitions of keys, prefixes, revisions and times. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseKeyInput } from "../../../src/cli/framework/input/keys.ts";
import { commands } from "../../../src/program.ts";
import { repositoryRoot } from "../../support/harness/index.ts";

interface Definition {
  readonly type?: string;
  readonly helpValue?: string;
  readonly aliases?: readonly string[];
  parse(text: string, context: unknown, options: { name: string }): Promise<unknown>;
}
type Definitions = Record<string, Definition>;

describe("The definitions of all commands", () => {
  const all: { name: string; args: Definitions; flags: Definitions }[] = [];

  before(async () => {
    for (const [name, load] of Object.entries(commands)) {
      const { args, flags } = (await load()).default as { args?: Definitions; flags?: Definitions };
      // The flags of the server are etcd's.
      if (name !== "serve") all.push({ name, args: args ?? {}, flags: flags ?? {} });
    }
  });

  it("read every key and prefix with the shared parser", () => {
    const others = all.flatMap(({ name, args, flags }) =>
      [
        ...Object.entries(args).filter(([arg]) => /key|prefix|rangeEnd/i.test(arg)),
        ...Object.entries(flags).filter(
          ([flag, { type, helpValue = "" }]) =>
            type === "option" && (/prefix|range-end/.test(flag) || /^<(key|prefix)>$/.test(helpValue)),
        ),
      ].flatMap(([each, { parse }]) => (parse === parseKeyInput ? [] : [`${name}: ${each}`])),
    );
    assert.deepEqual(others, []);
  });

  it("accept --prefix after a PREFIX argument", () => {
    const others = all.filter(({ args, flags }) => "prefix" in args && flags["prefix"]?.type !== "boolean");
    assert.deepEqual(
      others.map(({ name }) => name),
      [],
    );
  });

  it("have --at or --until wherever they have --rev", () => {
    const others = all.filter(({ flags }) => {
      const names = Object.entries(flags).flatMap(([flag, { aliases = [] }]) => [flag, ...aliases]);
      return names.includes("rev") && !names.includes("at") && !names.includes("until");
    });
    assert.deepEqual(
      others.map(({ name }) => name),
      [],
    );
  });

  it("accept the same notations in every time flag", async () => {
    for (const { name, flags } of all) {
      for (const [flag, definition] of Object.entries(flags)) {
        if (definition.helpValue !== "<time>" && !/^(at|since|until|.*-time)$/.test(flag)) continue;
        for (const text of [
          "20m",
          "20m ago",
          "1w",
          "yesterday 16:32:20",
          "2026-01-31",
          "2026-01-31T09:00:00Z",
        ])
          assert.ok(
            (await definition.parse(text, {}, { name: flag })) instanceof Date,
            `${name} --${flag} ${text}`,
          );
      }
    }
  });

  it("print no key with the escapes of values", () => {
    const source = join(repositoryRoot, "src");
    const calls = readdirSync(source, { recursive: true, encoding: "utf8" })
      .filter((file) => /^(cli|commands|tui)\b.*\.ts$/.test(file))
      .flatMap((file) => {
        const found = readFileSync(join(source, file), "utf8").match(/toLine\([\w.(]*(key|prefix|path)\b/gi);
        return found === null ? [] : [`${file}: ${found[0]}`];
      });
    assert.deepEqual(calls, []);
  });
});
