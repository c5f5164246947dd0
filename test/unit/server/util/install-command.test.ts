import assert from "node:assert/strict";
import { installCommand } from "../../../../src/server/util/install-command.ts";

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

describe("The suggested command for installing an optional dependency", () => {
  it("passes the project directory as --prefix for a local installation, even if that directory is called lib", () => {
    assert.equal(
      onLinux("/app/lib", "package.json", "node_modules/.bin"),
      "npm install --prefix /app/lib a@1",
    );
    assert.equal(
      onWindows("C:\\app", "package.json", "node_modules\\.bin"),
      "npm install --prefix C:\\app a@1",
    );
  });

  it("uses --global and npm's global prefix if MetaStore is installed globally", () => {
    assert.equal(onLinux("/usr/local/lib"), "npm install --global --prefix /usr/local a@1");
    assert.equal(onWindows("C:\\npm", "metastore.cmd"), "npm install --global --prefix C:\\npm a@1");
  });

  it("still uses --global if npm's global directory contains a stray package.json", () => {
    assert.equal(onLinux("/usr/lib", "package.json"), "npm install --global --prefix /usr a@1");
  });

  it("quotes a path that the shell would split", () => {
    assert.equal(onLinux("/Jo's apps/lib"), "npm install --global --prefix '/Jo'\\''s apps' a@1");
    assert.equal(onWindows("C:\\My npm", "metastore.cmd"), 'npm install --global --prefix "C:\\My npm" a@1');
  });

  it("uses pnpm or Yarn if one of them has installed MetaStore", () => {
    assert.equal(onLinux("/app/node_modules/.pnpm/metastore-kv@0.1.0"), "pnpm add a@1");
    assert.equal(onLinux("/home/jo/.yarn/berry/cache/metastore-kv.zip"), "yarn add a@1");
    assert.equal(onWindows("C:\\app", "package.json", "node_modules\\.bin", "yarn.lock"), "yarn add a@1");
  });

  it("has no --prefix if the kind of installation is unknown", () => {
    assert.equal(onLinux("/opt"), "npm install a@1");
  });
});
