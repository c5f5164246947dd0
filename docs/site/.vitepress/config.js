// Configures VitePress for the pages that collect-pages.js has copied. The navigation is read from docs/README.md.
import { readFileSync } from "node:fs";
import { posix } from "node:path";

/** The path under which the site is served, with a slash at each end. */
export const base = posix.join("/", process.env.SITE_BASE ?? "", "/");

/** One group for each section of the index, with one entry for each link in that section's list. */
const sidebar = readFileSync(new URL("../pages/docs/index.md", import.meta.url), "utf8")
  .split(/^## /m)
  .slice(1)
  .map((section, index) => ({
    text: section.slice(0, section.indexOf("\n")),
    collapsed: index > 0,
    items: [...section.matchAll(/\[([^\]]+)\]\(([^)]+)\)/g)].map(([, text, link]) => ({
      text: text[0].toUpperCase() + text.slice(1),
      link: posix.join("/docs", link).replace(/(index)?\.md$/, ""),
    })),
  }));

/** Whether the search finds a page. Pages for maintainers are left out, so that the guides rank first. */
const isSearchable = (path) =>
  !/^(src|test|bench|github|docs\/internals(?!\/architecture))\//.test(path) &&
  // The page of a source file has two extensions.
  !/\.\w+\.md$/.test(path);

/**
 * Keeps the last column of a table readable on a phone, keeps a flag on one line, keeps code from looking like a link,
 * and keeps the labels of a diagram at the size that Mermaid measured.
 */
const style =
  ".vp-doc td:last-child { min-width: 14em } .vp-doc :not(pre) > code { display: inline-block; max-width: 100%; padding-block: 0 } html:root { --vp-code-color: var(--vp-c-text-1) } .vp-doc .diagram p { line-height: inherit }";

export default {
  title: "MetaStore",
  description: "A replicated key-value store that speaks the etcd v3 API",
  lang: "en-GB",
  base,
  srcDir: "pages",
  head: [["style", {}, style]],
  // Keeps the navigation in one shared file instead of in every page.
  metaChunk: true,
  // The guides link to the web console of a member on the reader's own host.
  ignoreDeadLinks: "localhostLinks",
  markdown: {
    // The links are written for the anchors that GitHub generates.
    anchor: {
      slugify: (heading) =>
        heading
          .toLowerCase()
          .replace(/[^\p{L}\d _-]/gu, "")
          .replaceAll(" ", "-"),
    },
    // On GitHub, braces are ordinary text.
    attrs: { disable: true },
    config: ({ renderer: { rules } }) => {
      const { fence } = rules;
      rules.fence = (tokens, index, ...rest) =>
        tokens[index].info === "mermaid"
          ? `<MermaidDiagram encoded-source="${encodeURIComponent(tokens[index].content)}" />`
          : fence(tokens, index, ...rest);
    },
  },
  themeConfig: {
    nav: [{ text: "All documentation", link: "/docs/" }],
    sidebar,
    outline: [2, 3],
    search: {
      provider: "local",
      options: {
        // VitePress sends these functions to the browser as text, so they cannot use this module's variables.
        miniSearch: {
          options: {
            processTerm: (term) => (/^(an?|the|to|of|how|do|i|my)$/i.test(term) ? null : term.toLowerCase()),
          },
          searchOptions: {
            combineWith: "AND",
            boostDocument: (id) => (/\/docs\/(guides|operations|getting-started)/.test(id) ? 3 : 1),
          },
        },
        _render: (source, env, markdown) =>
          isSearchable(env.relativePath) ? markdown.render(source, env) : "",
      },
    },
  },
};
