/** Implements `metastore revert`, the hidden alias of `undo --all`. */

import Undo from "./undo.ts";

export default class Revert extends Undo {
  static override hidden = true;
  static override summary = 'The same as "undo --all".';
  static override examples = ["<%= config.bin %> <%= command.id %> config/ --since 2d --by deploy"];

  protected override readonly impliesAll = true;
}
