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

  it("uses the global form of pnpm, Yarn or Bun if that has installed MetaStore globally", () => {
    assert.equal(
      onLinux("/home/jo/.local/share/pnpm/global/5/.pnpm/metastore-kv@0.1.0"),
      "pnpm add --global a@1",
    );
    assert.equal(onLinux("/home/jo/.config/yarn/global", "yarn.lock"), "yarn global add a@1");
    assert.equal(onWindows("C:\\Local\\Yarn\\Data\\global", "yarn.lock"), "yarn global add a@1");
    assert.equal(onLinux("/home/jo/.bun/install/global", "package.json"), "bun add --global a@1");
  });

  it("does not take a project in a folder called global for a global installation", () => {
    assert.equal(onLinux("/global/node_modules/.pnpm/metastore-kv@0.1.0"), "pnpm add a@1");
    assert.equal(onLinux("/global", "yarn.lock"), "yarn add a@1");
  });

  it("also installs MetaStore if it runs from the temporary folder of pnpm dlx", () => {
    const parent = "/home/jo/.cache/pnpm/dlx/3fa9/19c2/node_modules/.pnpm/metastore-kv@0.1.0";
    assert.equal(onLinux(parent), "pnpm add --global metastore-kv a@1");
  });
});
