// A TypeDoc plugin that removes repetition from the API references. An inherited member is described only in the type
// that declares it, and a heading that introduces a single line becomes a label on that line.
import { Converter, ReflectionKind } from "typedoc";
import { MarkdownPageEvent } from "typedoc-plugin-markdown";

/** Returns the member from which `member` is inherited, or undefined if the reference does not describe that one. */
function originalOf(member) {
  if (!member.inheritedFrom) return undefined;
  // A base such as `Omit<Options, "signal">` has no reflection, so the members that it provides stay listed.
  const base = member.parent.extendedTypes
    ?.map((type) => type.reflection?.getChildByName([member.name]))
    .find(Boolean);
  return base && (originalOf(base) ?? base);
}

function removeInheritedMembers(app, project) {
  const originals = new Map(
    project
      .getReflectionsByKind(ReflectionKind.SomeMember)
      .map((member) => [member, originalOf(member)])
      .filter(([, original]) => original),
  );
  // Links name their targets without a page, so they must be resolved before the targets are removed or moved.
  for (const reflection of Object.values(project.reflections)) {
    app.converter.resolveLinks(reflection);
    const { summary = [], blockTags = [] } = reflection.comment ?? {};
    for (const part of [...summary, ...blockTags.flatMap(({ content }) => content)])
      if (originals.has(part.target)) part.target = originals.get(part.target);
  }
  for (const member of originals.keys()) project.removeReflection(member);
}

/** Returns a page without the headings, rules and cells that add nothing to the text after them. */
function compact(page) {
  const inline = (list) => list.trim().slice(2).replaceAll("\n- ", ", ");
  return page
    .replace(/^#{4,} (?:Type Parameters|Parameters|Properties)\n\n(?=\|)/gm, "")
    .replace(/^#{4,} Returns\n\n(.+)\n\n(?=[^#*<|])/gm, "**Returns** $1: ")
    .replace(/^#{4,} (Returns|Throws)\n\n/gm, "**$1** ")
    .replace(/^#{4,} Get Signature\n\n/gm, "")
    .replace(/^#{4,} Example\n\n(?=```)/gm, "")
    .replace(/^#{4,} Extends\n\n((?:- .+\n)+)/gm, (_, list) => `Has all members of ${inline(list)}.\n`)
    .replace(
      /^#{4,} (Extended by|Implements)\n\n((?:- .+\n)+)/gm,
      (_, label, list) => `${label} ${inline(list)}.\n`,
    )
    .replace(/^\*\*\*\n\n/gm, "")
    .replace(/^(\| ------ )+\|$/gm, (rule) => rule.replaceAll(" ------ ", "---"))
    .replace(/^\| Property \| Type \| Default value \|.*\n(?:\|.*\n)+/gm, withoutEmptyDefaults);
}

/** Clears each `undefined` in the column of defaults, which is the last but one. */
function withoutEmptyDefaults(table) {
  return table.replace(/(?<=[^\\]\|) `undefined` (?=\| (?:\\\||[^|\n])*\|$)/gm, " ");
}

export function load(app) {
  // This runs before client-reference.js moves the declarations to their pages.
  app.converter.on(Converter.EVENT_RESOLVE_END, ({ project }) => removeInheritedMembers(app, project), 1);
  app.renderer.on(MarkdownPageEvent.END, (page) => {
    page.contents = compact(page.contents);
  });
}
