// Writes the signatures of both entry points to api/, so that a change of the API is visible in review. With --check, it
// writes nothing, and exits with 1 if a report is out of date.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Extractor, ExtractorConfig } from "@microsoft/api-extractor";

const root = fileURLToPath(new URL("..", import.meta.url));
const isCheck = process.argv.includes("--check");
const folder = mkdtempSync(join(tmpdir(), "metastore-api-"));

/** Updates or checks one report, and returns whether that has succeeded. */
function report(name, entry, includeForgottenExports) {
  const mainEntryPointFilePath = join(folder, entry);
  const compilerOptions = {
    target: "es2025",
    lib: ["es2025"],
    types: ["node"],
    typeRoots: [join(root, "node_modules/@types")],
  };
  const config = ExtractorConfig.prepare({
    packageJsonFullPath: join(root, "package.json"),
    configObject: {
      projectFolder: root,
      mainEntryPointFilePath,
      newlineKind: "lf",
      compiler: {
        overrideTsconfig: { compilerOptions, files: [mainEntryPointFilePath] },
        skipLibCheck: true,
      },
      apiReport: {
        enabled: true,
        reportFileName: name,
        reportFolder: join(root, "api"),
        reportTempFolder: folder,
        includeForgottenExports,
        tagsToReport: { "@experimental": true },
      },
      // TypeDoc checks the doc comments, so only the compiler's messages are of interest here.
      messages: { compilerMessageReporting: { default: { logLevel: "error" } } },
    },
  });
  return Extractor.invoke(config, { localBuild: !isCheck, printApiReportDiff: isCheck }).succeeded;
}

try {
  const compiler = join(root, "node_modules/typescript-native/bin/tsc");
  const flags = ["-p", "tsconfig.build.json", "--noCheck", "--outDir", folder];
  execFileSync(process.execPath, [compiler, ...flags], { cwd: root, stdio: "inherit" });
  // The first report includes the types that are used but not exported. In the second, those would be the whole client.
  const results = [report("client", "index.d.ts", true), report("testing", "testing/index.d.ts", false)];
  if (results.includes(false)) process.exitCode = 1;
} finally {
  rmSync(folder, { recursive: true, force: true });
}
