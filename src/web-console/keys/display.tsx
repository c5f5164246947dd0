/** Displays keys, values and diffs. Stored bytes only ever become text nodes, with hidden characters escaped. */

// biome-ignore-all lint/correctness/useJsxKeyInIterable: lines and their parts have no identity besides their position.

import type { ComponentChildren } from "preact";
import { useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { hasObjectView, type ObjectView, viewObject } from "../../kubernetes/index.ts";
import { holdsSecret, maskSecret } from "../../lib/text/kubernetes-secret.ts";
import { ErrorState, LoadingState } from "../components/index.ts";
import { SharedState, useSharedState } from "../shared-state.ts";
import { useResource } from "../use-resource.ts";
import type { Bytes } from "./model/bytes.ts";
import { hasRightToLeft, RTL_PHRASE, rightToLeftFields, type Stretch } from "./model/direction.ts";
import { keySegments, type Segment, valueSegments } from "./model/escapes.ts";
import type { Mark } from "./model/line-changes.ts";
import { detectFormat, diffValues, type Format, type Pages, valuePages } from "./model/lines.ts";
import { Pager } from "./pager.tsx";

const narrowScreen = matchMedia("(max-width: 860px)");
/**
 * True if the window is too narrow to show the key tree and the selected key side by side. keys.css uses the
 * same breakpoint.
 */
export const isNarrow = new SharedState(narrowScreen.matches);
narrowScreen.addEventListener("change", () => isNarrow.set(narrowScreen.matches));

/** Matches one token in a line of JSON, for syntax highlighting: a property name, a string, a number or a literal. */
const JSON_TOKEN = /("(?:[^"\\]|\\.)*(?:"|\\?$))(?=(:)?)|[\w.+-]+/gs;

function marked(segments: readonly Segment[]): ComponentChildren {
  return segments.map(({ text, isEscape }) => (isEscape ? <span class="escape">{text}</span> : text));
}

/**
 * Draws each right-to-left phrase of a key as it is read, and all else in the order of the bytes. The browser's own ordering
 * would swap folders and move digits, so that different keys would look the same.
 */
function markedKey(key: Bytes): ComponentChildren {
  return keySegments(key).map((segment) =>
    segment.isEscape
      ? marked([segment])
      : segment.text.split(RTL_PHRASE).map((text, at) => (at % 2 === 0 ? text : <bdi dir="rtl">{text}</bdi>)),
  );
}

/** Room for the remark that replaces the middle of a key. */
const GAP_LENGTH = 20;

/** Shows a key. The middle of a key of more than `bytesMax` bytes is replaced by the number of bytes left out. */
export function KeyText({ bytes, bytesMax = 400 }: { readonly bytes: Bytes; readonly bytesMax?: number }) {
  if (bytes.length <= bytesMax) return <span class="key-text">{markedKey(bytes)}</span>;
  // Neither cut may separate a UTF-8 character from its continuation bytes.
  const cut = (at: number): number => at + /^[\x80-\xbf]{0,3}/.exec(bytes.slice(at, at + 3))![0].length;
  const endBytes = (bytesMax - GAP_LENGTH) / 2;
  const [from, to] = [cut(endBytes), cut(bytes.length - endBytes)];
  return (
    <span class="key-text">
      {markedKey(bytes.slice(0, from))}
      <span class="escape">…{(to - from).toLocaleString("en")} bytes…</span>
      {markedKey(bytes.slice(to))}
    </span>
  );
}

/** Shows a short value on one line. */
export function ValueText({ bytes }: { readonly bytes: Bytes }) {
  const segments = keySegments(maskSecret(bytes));
  const marks: Mark[] = [];
  let text = "";
  for (const segment of segments) {
    if (segment.isEscape)
      marks.push({ kind: "escape", from: text.length, to: text.length + segment.text.length });
    text += segment.text;
  }
  return (
    <bdi class="value-text" dir="ltr">
      {drawnLine(text, marks)}
    </bdi>
  );
}

/** Shows one line of a decoded value. */
export function LineText({ text }: { readonly text: string }) {
  return <span class="value-text">{drawnLine(text)}</span>;
}

/** Shows an author or a note. The element keeps right-to-left text from reordering its neighbours. */
export function PlainText({ text }: { readonly text: string }) {
  return <bdi>{marked(valueSegments(text))}</bdi>;
}

/** Draws a stretch of a line. */
type Draw = (stretch: Stretch) => ComponentChildren;

/** Draws `whole` with `draw`, except for the stretches in it, which `wrap` draws. They must be in order. */
function interleaved<Inner extends Stretch>(
  whole: Stretch,
  stretches: readonly Inner[],
  draw: Draw,
  wrap: (inner: Inner) => ComponentChildren,
): ComponentChildren {
  const parts: ComponentChildren[] = [];
  let end = whole.from;
  for (const inner of stretches) {
    const [from, to] = [Math.max(inner.from, whole.from), Math.min(inner.to, whole.to)];
    if (from > to || (from === to && inner.from < inner.to)) continue;
    parts.push(draw({ from: end, to: from }), wrap({ ...inner, from, to }));
    end = to;
  }
  return [...parts, draw({ from: end, to: whole.to })];
}

/** Draws a line from left to right. Each name and each value in it has its own direction. */
function drawnLine(line: string, marks: readonly Mark[] = [], isJson = false): ComponentChildren {
  const plain: Draw = ({ from, to }) => marked(valueSegments(line.slice(from, to)));
  const withMarks: Draw = (stretch) =>
    interleaved(stretch, marks, plain, (mark) =>
      mark.kind === "change" ? <mark>{plain(mark)}</mark> : <span class="escape">{plain(mark)}</span>,
    );
  const isolated: Draw = (stretch) => <bdi>{withMarks(stretch)}</bdi>;
  const whole = { from: 0, to: line.length };
  if (!isJson) return interleaved(whole, rightToLeftFields(line), withMarks, isolated);
  const tokens = [...line.matchAll(JSON_TOKEN)].map(({ 0: token, 1: string, 2: colon, index }) => ({
    from: index,
    to: index + token.length,
    kind: string === undefined ? "literal" : colon === undefined ? "string" : "name",
    // The quotation marks stay outside, so that they are drawn at the ends.
    contents:
      hasRightToLeft(token) && string
        ? [{ from: index + 1, to: index + token.replace(/"$/, "").length }]
        : [],
  }));
  return interleaved(whole, tokens, withMarks, (token) => (
    <span class={`json-${token.kind}`}>{interleaved(token, token.contents, withMarks, isolated)}</span>
  ));
}

/** Number of rows that a diff keeps in view from its first change on. Any further room goes to the lines before it. */
const CHANGE_ROWS_MIN = 6;

function scrollToFirstChange(code: HTMLElement): void {
  const line = code.querySelector(".code-removed, .code-added");
  if (line === null) return;
  const { top } = (line.querySelector("mark") ?? line).getBoundingClientRect();
  const rowHeight = Number.parseFloat(getComputedStyle(code).lineHeight);
  const roomAbove = Math.max(0, code.clientHeight - CHANGE_ROWS_MIN * rowHeight);
  code.scrollTop += top - code.getBoundingClientRect().top - roomAbove;
}

interface LinesProps {
  readonly label: string;
  readonly pages: Pages;
  readonly format: Format;
  readonly isDiff?: boolean;
}

function Lines({ label, pages, format, isDiff }: LinesProps) {
  const [wanted, setWanted] = useState(0);
  const index = Math.min(wanted, pages.count - 1);
  const lines = useMemo(
    () =>
      pages.page(index).map(({ label, text, kind, marks }) => {
        const Tag = kind === "added" ? "ins" : kind === "removed" ? "del" : "span";
        return (
          <div class={kind === undefined ? "code-line" : `code-line code-${kind}`} data-label={label}>
            <Tag>{drawnLine(text, marks, format === "json" && kind !== "note")}</Tag>
          </div>
        );
      }),
    [pages, index],
  );
  const code = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    if (!isDiff) return;
    // The lines of a dialog have no size until it opens.
    const observer = new ResizeObserver(() => {
      if (!code.current?.clientHeight) return;
      observer.disconnect();
      scrollToFirstChange(code.current);
    });
    observer.observe(code.current!);
    return () => observer.disconnect();
  }, [lines]);
  return (
    <>
      <section
        key={index}
        ref={code}
        class={`code code-${format}${isDiff ? " code-diff" : ""}`}
        aria-label={label}
        // biome-ignore lint/a11y/noNoninteractiveTabindex: scrolling with the keyboard requires the focus.
        tabIndex={0}
      >
        {lines}
      </section>
      <Pager index={index} count={pages.count} onMove={setWanted} />
    </>
  );
}

interface ViewProps {
  readonly path: Bytes;
  readonly before: Bytes;
  readonly after: Bytes;
  readonly children: (view: ObjectView | undefined) => ComponentChildren;
}

/** Decodes two versions of a Kubernetes object. The stored bytes are not shown meanwhile, because they can be a Secret. */
function WithObjectView({ path, before, after, children }: ViewProps) {
  const { data, error } = useResource(
    async () => ({ view: await viewObject(path, before || undefined, after || undefined) }),
    [path, before, after],
  );
  if (data !== undefined) return <>{children(data.view)}</>;
  // A browser does not repeat a failed import until the page is loaded again.
  return error ? <ErrorState error={error} onRetry={() => location.reload()} /> : <LoadingState />;
}

/** Returns the format in which a key's value is shown unless the user selects another. */
export function defaultFormatOf(path: Bytes, value: Bytes): Format {
  return hasObjectView(path, value) ? "yaml" : detectFormat(value);
}

interface ValueProps {
  readonly value: Bytes;
  readonly format: Format;
}

export function ValueLines({ path, value, format }: ValueProps & { readonly path: Bytes }) {
  if (format !== "yaml") return <FormattedValue value={value} format={format} />;
  return (
    <WithObjectView path={path} before="" after={value}>
      {(view) => <FormattedValue value={view?.after ?? value} format={view ? format : detectFormat(value)} />}
    </WithObjectView>
  );
}

function FormattedValue({ value, format }: ValueProps) {
  const rowBytes = useSharedState(isNarrow) ? 8 : 16;
  const pages = useMemo(() => valuePages(value, format, rowBytes), [value, format, rowBytes]);
  if (value === "") return <p class="code-empty">The value is empty.</p>;
  return <Lines key={format} label="Value" pages={pages} format={format} />;
}

interface DiffProps {
  readonly label: string;
  readonly before: Bytes;
  readonly after: Bytes;
}

/** Shows the change of the key `path`. Without a key, Kubernetes objects other than Secrets are compared as they are stored. */
export function DiffLines({ path, ...props }: DiffProps & { readonly path: Bytes | undefined }) {
  const { before, after } = props;
  const hasView = (value: Bytes) => (path === undefined ? holdsSecret(value) : hasObjectView(path, value));
  if (!hasView(before) && !hasView(after)) return <FormattedDiff {...props} />;
  return (
    <WithObjectView path={path ?? ""} before={before} after={after}>
      {(view) => <FormattedDiff {...props} view={view} />}
    </WithObjectView>
  );
}

function FormattedDiff({
  label,
  before,
  after,
  view,
}: DiffProps & { readonly view?: ObjectView | undefined }) {
  const rowBytes = useSharedState(isNarrow) ? 4 : 8;
  const diff = useMemo(() => diffValues(before, after, rowBytes, view), [before, after, rowBytes, view]);
  const sameText = after === "" ? "The value is empty." : "The value is the same.";
  const note = before === after ? sameText : view?.note;
  return (
    <div class="diff">
      <div class="diff-header">
        <span>{label}</span>
        <span class="diff-added">+{diff.added}</span>
        <span class="diff-removed">−{diff.removed}</span>
      </div>
      {note !== undefined ? (
        <p class="code-empty">{note}</p>
      ) : (
        <Lines label={label} pages={diff.pages} format={diff.format} isDiff />
      )}
    </div>
  );
}

interface ChoiceProps<T> {
  readonly label: string;
  readonly options: readonly { readonly value: T; readonly title: string; readonly isDisabled?: boolean }[];
  readonly value: T;
  readonly onChange: (value: T) => void;
}

/** A row of buttons of which one is pressed. */
export function Choice<T extends string>({ label, options, value, onChange }: ChoiceProps<T>) {
  return (
    <fieldset class="choice" aria-label={label}>
      {options.map((option) => (
        <button
          key={option.value}
          type="button"
          aria-pressed={option.value === value}
          disabled={option.isDisabled}
          onClick={() => onChange(option.value)}
        >
          {option.title}
        </button>
      ))}
    </fieldset>
  );
}
