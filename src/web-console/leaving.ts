/** Makes the browser ask before a reload or the closing of the tab loses something of the user's. */

/** Asks whenever `hasUnsaved` returns true. It must read state outside the components, which a sign-out or another view removes. */
export function askBeforeLeaving(hasUnsaved: () => boolean): void {
  addEventListener("beforeunload", (event) => {
    if (hasUnsaved()) event.preventDefault();
  });
}
