import assert from "node:assert/strict";
import { installCommand } from "../../../../src/lib/fs/install-command.ts";

const onLinux = (parent: string, ...files: string[]): string =>
  installCommand(["a@1"], {
    file: `${parent}/node_modules/metastore-kv/dist/program.cjs`,
    platform: "linux",
    exists: (path) => files.some((file) => path === `${parent}/${file}`),
  });
const onWindows = (parent: string, ...files: string[]): string =>
  installCommand(["a@1"], {
    file: `${parent}\\node_modules\\metastore-kv\\dist\\program.cjs`,
    platform: "win32",
    exists: (path) => files.some((file) => path === `${parent}\\${file}`),
  });

describe("installCommand", () => {
  it("names the project of a local installation, even if its folder is called lib", () => {
    assert.equal(
      onLinux("/app/lib", "package.json", "node_modules/.bin"),
      "npm install --prefix /app/lib a@1",
    );
    assert.equal(
      onWindows("C:\\app", "package.json", "node_modules\\.bin"),
      "npm install --prefix C:\\app a@1",
    );
  });

  it("names the prefix of a global installation", () => {
    assert.equal(onLinux("/usr/local/lib"), "npm install --global --prefix /usr/local a@1");
    assert.equal(onWindows("C:\\npm", "metastore.cmd"), "npm install --global --prefix C:\\npm a@1");
  });

  it("does not take a global folder with a stray package.json for a project", () => {
    assert.equal(onLinux("/usr/lib", "package.json"), "npm install --global --prefix /usr a@1");
  });

  it("quotes a path that the shell would split", () => {
    assert.equal(onLinux("/Jo's apps/lib"), "npm install --global --prefix '/Jo'\\''s apps' a@1");
    assert.equal(onWindows("C:\\My npm", "metastore.cmd"), 'npm install --global --prefix "C:\\My npm" a@1');
  });

  it("names no folder if another package manager has installed MetaStore", () => {
    assert.equal(onLinux("/app/node_modules/.pnpm/metastore-kv@0.1.0"), "npm install a@1");
  });
});
