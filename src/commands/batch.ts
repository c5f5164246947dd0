/** Implements `metastore batch`, which reads commands from stdin and runs them in one process. */

import { Flags } from "@oclif/core";
import { childEnvironment } from "../cli/framework/contexts/forwarding.ts";
import { connectionFlags, toConnectOptions } from "../cli/framework/flags.ts";
import {
  BaseCommand,
  ExitWith,
  exitCode,
  linesOfStdin,
  noteFlag,
  type Output,
  readInput,
  splitWords,
  withLineNumber,
} from "../cli/framework/index.ts";
import { withBatchHint } from "../cli/framework/output/undo-hint.ts";
import { enterBatch } from "../cli/framework/running-batch.ts";

export default class Batch extends BaseCommand {
  static override summary = "Run commands from stdin, one per line, in a single process.";
  static override description =
    `Each line is a command without the leading \`metastore\`, and prints its usual output. Words are separated by spaces and can be quoted. Single quotes keep a key as ls prints it, and 'it'\\''s' has an apostrophe. Double quotes support escapes such as \\n, \\t, \\u00e9, \\" and \\\\. Quotes inside a word, as in {"port":80}, are part of it, except in a flag such as --message="a b". A word that starts with # begins a comment, and a word cannot end with an unquoted backslash. The same rules apply in txn. Empty lines are ignored. The writes to keys, users and roles are one operation, whatever their notes, and the batch prints how to undo it. That undo names the changes to users and roles with the command that takes them back, and exits with code 6. undo, rollback, resume, mirror and a line that chooses its own cluster are operations of their own.

The batch stops at the first command that fails and exits with that command's exit code. A line with a usage error, or one that tries to read stdin, stops the batch even with --keep-going. The global flags, such as --endpoints, --user and --output, apply to every line that does not set them itself. A line with its own --context or --endpoints does not get --user and --force-write, nor the certificate of a batch that names other servers.`;
  static override examples = [
    "printf 'put a 1\\nput b 2\\n' | <%= config.bin %> <%= command.id %>",
    "<%= config.bin %> <%= command.id %> --keep-going < commands.txt",
  ];
  static override flags = {
    ...connectionFlags,
    "keep-going": Flags.boolean({ char: "k", description: "Continue after a command fails." }),
    message: noteFlag,
  };

  #line: Promise<number> | undefined;
  #isOver = false;

  protected override async execute(): Promise<void> {
    const { flags } = await this.parse(Batch);
    const out = this.outputFor(flags);
    const environment = await childEnvironment(flags, process.env);
    const lines = linesOfStdin();
    for (const name of Object.keys(process.env)) if (!(name in environment)) delete process.env[name];
    Object.assign(process.env, environment);
    if (flags.message !== undefined) process.env[noteFlag.env!] = flags.message;
    // Every command in the batch reads its format from METASTORE_OUTPUT, unless its line has an output flag.
    process.env["METASTORE_OUTPUT"] = out.isYaml ? "yaml" : out.format;
    if (flags.timeout !== undefined) process.env["METASTORE_TIMEOUT"] = flags.timeout;
    // A password stays out of the environment, which the commands of `lock` and `watch` inherit.
    const hasUser = flags.user !== undefined || flags["password-file"] !== undefined;
    const user = hasUser ? (await toConnectOptions(flags, process.env, readInput)).user : undefined;
    enterBatch({
      user: user?.name,
      batchUser: user,
      batchPasswordFile: flags["password-file"],
      "force-write": flags["force-write"],
      // The environment has these too, but the commands that hints suggest run outside the batch.
      config: flags.config,
      endpoints: flags.endpoints,
      cacert: flags.cacert,
      cert: flags.cert,
      key: flags.key,
      "insecure-skip-tls-verify": flags["insecure-skip-tls-verify"],
    });
    await withBatchHint(out, () => this.#runLines(lines, out, flags["keep-going"]));
  }

  async #runLines(lines: AsyncIterable<string>, out: Output, keepsGoing: boolean): Promise<void> {
    const { runLine } = this.config;
    let firstFailure = 0;
    let number = 0;
    for await (const line of lines) {
      number++;
      // A syntax error is fatal even with --keep-going: after an unterminated quote, the next line may be the
      // rest of a value.
      const words = withLineNumber(number, () => splitWords(line));
      if (words.length === 0) continue;
      this.#line = runLine(words);
      const code = await this.#line;
      if (this.#isOver) break;
      if (code === 0) continue;
      // With JSON output, stderr must contain only the command's own JSON error.
      if (!out.isJson) out.notice(`line ${number} failed with exit code ${code}`);
      firstFailure ||= code;
      // Always stop after a usage error. The next lines may be input meant for that command, such as the
      // operations of a transaction.
      if (!keepsGoing || code === exitCode.usage) break;
    }
    if (firstFailure !== 0) throw new ExitWith(firstFailure);
  }

  /** Stops the batch, for example on Ctrl-C, and waits for the command that is running to finish. */
  protected override async dispose(): Promise<void> {
    this.#isOver = true;
    await this.#line;
  }
}
