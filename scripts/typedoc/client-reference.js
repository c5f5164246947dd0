// A TypeDoc plugin that splits the client's API reference into one page per task. A page gets the declarations of its
// source files, and the methods of `Namespace` that start the task.
import { relative } from "node:path";
import { Comment, Converter, DeclarationReflection, ReflectionKind } from "typedoc";
import { ModuleRouter } from "typedoc-plugin-markdown";

/** The pages, in the order of the index. `files` matches paths below src/, and the first match counts. */
const pages = [
  {
    title: "Locks",
    summary: "Let one process at a time do something, and reject its writes once it has lost the lock.",
    methods: ["withLock", "lock"],
    files: /^client\/concurrency\/(lock|acquire)/,
  },
  {
    title: "Elections",
    summary: "Choose one leader among several processes, and observe who leads.",
    methods: ["election"],
    files: /^client\/concurrency\/election/,
  },
  {
    title: "Sessions",
    summary: "Keep keys, such as the registration of a service, for as long as a process lives.",
    methods: ["session", "lease"],
    files: /^client\/concurrency\/(session|lease)/,
  },
  {
    title: "Live configuration",
    summary: "Read and write validated values, and keep a local copy that follows every change.",
    methods: ["mirror", "view", "follow"],
    files: /^client\/(follow\/|keys\/(view|codec|json))/,
  },
  {
    title: "Connecting",
    summary: "Create, observe and close a client.",
    files: /^client\/(client|options|diagnostics|emitter)\.ts/,
  },
  {
    title: "Keys",
    summary: "Read, write, list and delete keys, directly or in a namespace.",
    files: /^client\/(namespace|keys\/(read|write|list|pager)|kv\/(key|key-value))\.ts/,
  },
  {
    title: "Transactions",
    summary: "Read and change several keys atomically.",
    methods: ["atomic", "txn"],
    files: /^client\/(concurrency\/(atomic|transaction)|kv\/(txn|messages|results))/,
  },
  {
    title: "Watches",
    summary: "Receive every change of a key or a range, in order.",
    methods: ["watch"],
    files: /^client\/watch\//,
  },
  {
    title: "Errors",
    summary: "Find out why a call has failed, and whether a write was applied.",
    files: /errors\.ts$/,
  },
  {
    title: "History",
    summary: "Read earlier values, and who changed them when. These methods are experimental.",
    methods: ["history", "stamps", "diff", "changes", "revisionAt", "commitTimes", "oldest"],
    files: /^client\/(history-api\/|keys\/commit-times)/,
  },
  {
    title: "Undo",
    summary: "Group writes into an operation, and take them back. These methods are experimental.",
    methods: ["operation", "undo", "previewUndo"],
    files: /^client\/undo-api\//,
  },
  {
    title: "Administration",
    summary: "Manage users, members, backups and quotas.",
    files: /^(client\/(auth|cluster|maintenance|quotas|snapshot-download)|lib\/timeline)\.ts/,
  },
  {
    title: "Low-level API",
    summary: "Call etcd's KV and Lease services directly, for options that the other methods leave out.",
    files: /^client\/(kv\/(kv|requests)\.ts|lease\/)/,
  },
];

class TaskRouter extends ModuleRouter {
  getIdealBaseName(reflection) {
    return super.getIdealBaseName(reflection).toLowerCase();
  }
}

function move(reflection, module) {
  reflection.parent.removeChild(reflection);
  reflection.parent = module;
  module.addChild(reflection);
}

/** Adds a paragraph to the description of a declaration. A part is text, or a declaration to link to. */
function appendParagraph(reflection, ...parts) {
  const toPart = (part) =>
    typeof part === "string"
      ? { kind: "text", text: part }
      : { kind: "inline-tag", tag: "@link", text: part.name, target: part };
  reflection.comment?.summary.push(...["\n\n", ...parts].map(toPart));
}

export function load(app) {
  app.renderer.defineRouter("tasks", TaskRouter);
  const modules = [];

  // This runs after compact-reference.js has resolved the links, and before TypeDoc groups the children of each reflection.
  app.converter.on(Converter.EVENT_RESOLVE_END, (context) => {
    const { project } = context;
    const namespace = project.getChildByName("Namespace");
    const declarations = [...project.children];
    for (const { title, summary, methods = [] } of pages) {
      const module = new DeclarationReflection(title, ReflectionKind.Module, project);
      module.comment = new Comment([{ kind: "text", text: summary }]);
      project.registerReflection(module);
      project.addChild(module);
      modules.push(module);
      for (const name of methods) move(namespace.getChildByName(name), module);
      if (methods.length > 0)
        appendParagraph(module, "The methods belong to the client and to every ", namespace, ".");
    }
    const others = modules.filter((_, index) => pages[index].methods).flatMap((module) => [", ", module]);
    appendParagraph(namespace, "Further methods are described under ", ...others.slice(1), ".");

    for (const declaration of declarations) {
      const file = relative("src", project.getSymbolIdFromReflection(declaration).fileName).replaceAll(
        "\\",
        "/",
      );
      const index = pages.findIndex(({ files }) => files.test(file));
      if (index < 0)
        app.logger.error(
          `${declaration.name} of src/${file} has no page. Add one in scripts/typedoc/client-reference.js.`,
        );
      else move(declaration, modules[index]);
    }
  });

  app.converter.on(Converter.EVENT_END, ({ project }) => {
    project.groups[0].children = modules;
    // A task starts with a method of the client, so these come before the types.
    for (const { groups } of modules)
      groups.sort((a, b) => (b.title === "Methods") - (a.title === "Methods"));
  });
}
