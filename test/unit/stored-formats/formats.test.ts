/**
 * Fails if what is stored changes under the same version number. Each line of digests.txt has a format, its number, a sample and
 * the digest of what the writers make of that sample. history.slow.test.ts checks that lines are only ever added.
 */

import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { sha256 } from "../../support/fixtures/release/fixtures.ts";
import { memberFormats } from "./member-formats.ts";
import { toolFormats } from "./tool-formats.ts";

const formats = { ...memberFormats, ...toolFormats };
const lines = readFileSync(new URL("digests.txt", import.meta.url), "utf8")
  .trim()
  .split(/\r?\n/);
const linesOf = (start: string): string[] => lines.filter((line) => line.startsWith(`${start} `));

describe("The stored formats", () => {
  let folder: string;
  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "metastore-format-"));
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  for (const [format, { number, samples }] of Object.entries(formats))
    for (const [sample, write] of Object.entries(samples)) {
      const key = `${format} ${number} ${sample}`;
      it(`store the sample "${sample}" as ${format} ${number} always has`, async () => {
        const line = `${key} ${sha256(Buffer.from(JSON.stringify(await write(folder)))).slice(0, 16)}`;
        assert.ok(linesOf(key).length > 0, `Append this line to digests.txt:\n${line}`);
        const advice = `What ${format} stores has changed. Raise its number, and migrate the data of number ${number}.`;
        assert.deepEqual([line], linesOf(key), advice);
      });
    }

  it("keep every sample that their current number has had", () => {
    const isKept = (line: string): boolean => {
      const [format = "", number, sample = ""] = line.split(" ");
      return (
        format in formats && (`${formats[format]!.number}` !== number || sample in formats[format]!.samples)
      );
    };
    assert.deepEqual(
      lines.filter((line) => !isKept(line)),
      [],
    );
  });
});
