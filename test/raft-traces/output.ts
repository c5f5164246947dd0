/** Collects the output of one directive of a trace. */
export class TraceOutput {
  #text = "";
  isQuiet = false;

  get text(): string {
    return this.#text;
  }

  clear(): void {
    this.#text = "";
  }

  print(text: string): void {
    if (!this.isQuiet) this.#text += text;
  }

  line(text: string): void {
    this.print(`${text}\n`);
  }

  /** Runs `work` and indents everything it prints by two spaces. */
  indented(work: () => void): void {
    const before = this.#text;
    this.#text = "";
    work();
    const lines = this.#text.split("\n");
    if (lines.at(-1) === "") lines.pop();
    this.#text = before + lines.map((line) => `  ${line}\n`).join("");
  }
}
