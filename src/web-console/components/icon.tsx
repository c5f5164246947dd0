/** The console's icons, drawn as lines on a grid of 16 by 16 units. */

const ring = "M8 1.75a6.25 6.25 0 1 0 0 12.5a6.25 6.25 0 0 0 0-12.5";

const paths = {
  logo: "M4.5 5h7M4.5 8h7M4.5 11h4M11.4 11h.1",
  cluster: "M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75h.1M4.5 11.25h.1",
  key: "M5 8a3 3 0 1 0 0 6a3 3 0 0 0 0-6M7.2 8.8L13.5 2.5M11.5 4.5l2 2",
  clock: `${ring}M8 4.5V8l2.25 1.5`,
  calendar: "M2.5 3.5h11v10h-11zM2.5 7h11M5.5 2v3M10.5 2v3",
  folder: "M2 3.5h4l1.5 2H14v7.5H2z",
  file: "M4 2h5l3.5 3.5V14H4zM9 2v3.5h3.5",
  search: "M7 2.5a4.5 4.5 0 1 0 0 9a4.5 4.5 0 0 0 0-9M10.3 10.3L14 14",
  plus: "M8 3v10M3 8h10",
  close: "M4 4l8 8M12 4l-8 8",
  check: "M3 8.5l3.25 3.25L13 4.5",
  edit: "M2.5 13.5l.6-3L11 2.6L13.4 5l-7.9 7.9zM9.5 4.2l2.3 2.3",
  trash: "M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.6 9h6.8l.6-9",
  copy: "M6 6h7.5v7.5H6zM10 3.5v-1H2.5V10h1",
  download: "M8 2.5v8M4.5 7L8 10.5L11.5 7M3 13.5h10",
  restore: "M5.5 3l-3 3l3 3M2.5 6h7.25a3.5 3.5 0 0 1 0 7H7",
  history: "M2.3 9.5a5.9 5.9 0 1 0 .6-4.4M2.5 2.2v3.2h3.2M8 5v3.2l2.2 1.3",
  refresh: "M13.7 9.5a5.9 5.9 0 1 1-.6-4.4M13.5 2.2v3.2h-3.2",
  note: "M2.5 3h11v8H7l-3 2.5V11H2.5z",
  chevronRight: "M6 3.5L10.5 8L6 12.5",
  chevronLeft: "M10 3.5L5.5 8L10 12.5",
  chevronDown: "M3.5 6L8 10.5L12.5 6",
  lock: "M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2",
  info: `${ring}M8 7.5V11M8 5v.1`,
  alert: "M8 2.25l6.25 11H1.75zM8 6.5v3M8 11.3v.1",
  offline: `${ring}M3.6 3.6l8.8 8.8`,
  user: "M8 2.5a2.75 2.75 0 1 0 0 5.5a2.75 2.75 0 0 0 0-5.5M2.75 14a5.4 4.5 0 0 1 10.5 0",
  signOut: "M6.5 2.5h-4v11h4M6.5 8H14M11 5l3 3l-3 3",
  sun: "M8 5.25a2.75 2.75 0 1 0 0 5.5a2.75 2.75 0 0 0 0-5.5M8 1.25v1M8 13.75v1M1.25 8h1M13.75 8h1M3.2 3.2l.7.7M12.1 12.1l.7.7M3.2 12.8l.7-.7M12.1 3.9l.7-.7",
  moon: "M6.5 2.2a6 6 0 1 0 7.3 7.3a5.6 5.6 0 0 1-7.3-7.3",
};

export type IconName = keyof typeof paths;

/** A decorative icon in the colour of the surrounding text. Screen readers skip it. */
export function Icon({ name }: { readonly name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  );
}
