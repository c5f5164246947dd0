import { Flags } from "@oclif/core";
import {
  BaseCommand,
  ExitWith,
  exitCode,
  linesOfStdin,
  type PackageConfig,
  splitWords,
  withLineNumber,
} from "../cli/index.ts";

export default class Batch extends BaseCommand {
  static override summary = "Run commands from stdin, one on each line, in one process.";
  static override description =
    `Each line is what follows \`metastore\` on a command line, with the same output. Words are split at blanks; quotes keep them together, and between double quotes \\n, \\t, \\" and \\\\ are known. Empty lines and those that begin with # are passed over.

The first command that fails ends it, with that command's exit code. So does, even with --keep-going, a line that is written wrongly or wants to read stdin (exit code 2). Servers are named once, in METASTORE_ENDPOINTS, and the format of all by --output here.`;
  static override examples = [
    "printf 'put a 1\\nput b 2\\n' | <%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --keep-going < commands.txt",
  ];
  static override flags = {
    "keep-going": Flags.boolean({ char: "k", description: "Run the rest after a command that failed" }),
  };

  #line: Promise<number> | undefined;
  #isOver = false;

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Batch);
    const out = this.outputFor(flags);
    const { runLine } = this.config as PackageConfig;
    // Each command takes it from there, unless its line has a flag of its own.
    process.env["METASTORE_OUTPUT"] = out.format;
    let firstFailure = 0;
    let number = 0;
    for await (const line of linesOfStdin()) {
      number++;
      if (/^[ \t]*(#|$)/.test(line)) continue;
      // Not even with --keep-going: where a quote is open the next line is the rest of a value, and no command.
      const words = withLineNumber(number, () => splitWords(line));
      this.#line = runLine(words);
      const code = await this.#line;
      if (this.#isOver) break;
      if (code === 0) continue;
      // Who reads JSON from stderr gets the command's own error, and nothing else.
      if (!out.isJson) out.notice(`line ${number} ended with exit code ${code}`);
      firstFailure ||= code;
      // What a wrong line was meant to read may stand behind it: the lines of a transaction are commands too.
      if (!flags["keep-going"] || code === exitCode.usage) break;
    }
    if (firstFailure !== 0) throw new ExitWith(firstFailure);
  }

  /** The command of a line ends by the signal that ends this one, and tidies up too. */
  protected override async dispose(): Promise<void> {
    this.#isOver = true;
    await this.#line;
  }
}
