/** Buttons, form fields, badges, tables and the containers that views are built from. */

import type { ComponentChildren } from "preact";
import { Icon, type IconName } from "./icon.tsx";

/** The meaning of a badge or notice, which determines its colour. */
export type Tone = "neutral" | "accent" | "good" | "warning" | "bad";

interface ButtonProps {
  readonly variant?: "default" | "primary" | "danger" | "ghost";
  readonly type?: "button" | "submit";
  readonly icon?: IconName;
  /** The tooltip and accessible name. A button without text requires it. */
  readonly label?: string;
  readonly disabled?: boolean;
  /** Shows a spinner and ignores clicks. Unlike a disabled button, a busy button keeps the keyboard focus. */
  readonly isBusy?: boolean;
  readonly onClick?: () => void;
  readonly children?: ComponentChildren;
}

export function Button(props: ButtonProps) {
  const { variant = "default", type = "button", icon, label, disabled, isBusy, onClick, children } = props;
  return (
    <button
      type={type}
      class={`button button-${variant}${children === undefined ? " button-icon" : ""}`}
      title={label}
      aria-label={label}
      aria-busy={isBusy}
      disabled={disabled}
      onClick={(event) => (isBusy ? event.preventDefault() : onClick?.())}
    >
      {isBusy ? <span class="spinner" /> : icon && <Icon name={icon} />}
      {children}
    </button>
  );
}

/** Labels a form control, which is an `input`, `textarea` or `select` with the class "input". */
export function Field({ label, children }: { readonly label: string; readonly children: ComponentChildren }) {
  return (
    // biome-ignore lint/a11y/noLabelWithoutControl: the control is in `children`.
    <label class="field">
      <span>{label}</span>
      {children}
    </label>
  );
}

interface BadgeProps {
  readonly tone?: Tone;
  /** Adds a dot, which marks the badge as a live status. */
  readonly hasDot?: boolean;
  readonly children: ComponentChildren;
}

export function Badge({ tone = "neutral", hasDot, children }: BadgeProps) {
  return (
    <span class={`badge tone-${tone}`}>
      {hasDot && <span class="dot" />}
      {children}
    </span>
  );
}

interface SectionProps {
  readonly title: ComponentChildren;
  /** Content at the end of the title's row, such as buttons. */
  readonly actions?: ComponentChildren;
  readonly children?: ComponentChildren;
}

/** The heading of a view. `children` follow the title on the same row. */
export function PageHeader({ title, actions, children }: SectionProps) {
  return (
    <div class="page-header">
      <h1>{title}</h1>
      {children}
      {actions && <div class="actions">{actions}</div>}
    </div>
  );
}

/** A titled panel. Its content has no padding; an element with the class "card-body" adds it. */
export function Card({ title, actions, children }: SectionProps) {
  return (
    <section class="card">
      <div class="card-header">
        <h2>{title}</h2>
        {actions && <div class="actions">{actions}</div>}
      </div>
      {children}
    </section>
  );
}

/** A table that scrolls sideways if it is too wide. Cells with the class "number" are aligned to the right. */
export function Table({ label, children }: { readonly label: string; readonly children: ComponentChildren }) {
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: scrolling with the keyboard requires the focus.
    <section class="table-scroll" aria-label={label} tabIndex={0}>
      <table class="table">{children}</table>
    </section>
  );
}

/** A bar that is filled to `share`, from 0 to 1. It is decorative, so the value must also appear as text. */
export function Meter({ share, tone = "accent" }: { readonly share: number; readonly tone?: Tone }) {
  return (
    <span class={`meter tone-${tone}`}>
      <span style={{ width: `${Math.min(1, share) * 100}%` }} />
    </span>
  );
}
