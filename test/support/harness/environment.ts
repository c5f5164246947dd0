/** Changes `process.env` for one test, for libraries that read it directly. */

/** Returns a function that sets variables until the end of the current test. Call this in a `describe` block. */
export function temporaryVariables(): (variables: Record<string, string>) => void {
  const originals = new Map<string, string | undefined>();
  afterEach(() => {
    for (const [name, value] of originals) {
      if (value === undefined) delete process.env[name];
      else process.env[name] = value;
    }
    originals.clear();
  });
  return (variables) => {
    for (const name of Object.keys(variables))
      if (!originals.has(name)) originals.set(name, process.env[name]);
    Object.assign(process.env, variables);
  };
}
