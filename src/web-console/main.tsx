/** Entry point of the web console, which runs in the browser. */

import { render } from "preact";
import { App } from "./app.tsx";

render(<App />, document.getElementById("console")!);
