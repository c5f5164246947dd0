/**
 * The completion scripts. They contain no command names, so they stay valid after an upgrade. Each passes the
 * line to the CLI in a variable, because other users can see arguments and the line may contain a password.
 * Each treats the reply as data and never evaluates it.
 */

import type { Shell } from "./shell-words.ts";

const bash = `# Completion for metastore in bash.
_metastore() {
  local kind line
  COMPREPLY=()
  {
    IFS= read -r kind
    while IFS= read -r line; do COMPREPLY+=("$line"); done
  } < <(METASTORE_COMPLETE_LINE="\${COMP_LINE:0:COMP_POINT}" METASTORE_COMPLETE_WORD="$2" \\
    metastore completion bash --reply 2>/dev/null </dev/null)
  if [[ $kind == files ]]; then compopt -o default +o nospace 2>/dev/null; fi
  return 0
}
complete -o nospace -F _metastore metastore metastore-kv
`;

const zsh = `#compdef metastore metastore-kv
# Completion for metastore in zsh.
_metastore() {
  local line
  local -a lines fields parts values labels
  lines=("\${(@f)$(METASTORE_COMPLETE_LINE="\${(j: :)words[1,CURRENT]}" \\
    metastore completion zsh --reply 2>/dev/null </dev/null)}")
  if [[ $lines[1] == files ]]; then
    compset -P '--[^=]#='
    _files
    return
  fi
  for line in "\${(@)lines[2,-1]}"; do
    fields=("\${(@ps:\\t:)line}")
    if [[ $fields[1] == part ]]; then
      parts+=("$fields[2]")
    elif [[ -z $fields[3] ]]; then
      values+=("$fields[2]")
    else
      labels+=("$fields[2]:$fields[3]")
    fi
  done
  compadd -S '' -a parts
  compadd -a values
  (( $#labels )) && _describe metastore labels
  (( compstate[nmatches] ))
}
if [[ $funcstack[1] == _metastore ]]; then
  _metastore "$@"
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit }
  compdef _metastore metastore metastore-kv
fi
`;

const fish = `# Completion for metastore in fish.
function __metastore_complete
    set -lx METASTORE_COMPLETE_LINE (commandline --current-process --cut-at-cursor | string collect)
    set -l lines (metastore completion fish --reply 2>/dev/null </dev/null)
    if test "$lines[1]" = files
        complete --do-complete "__metastore_file "(commandline --current-token --cut-at-cursor)
    else
        string join \\n -- $lines[2..]
    end
end
complete --command metastore --no-files --arguments '(__metastore_complete)'
complete --command metastore-kv --wraps metastore
`;

const powershell = `# Completion for metastore in PowerShell.
Register-ArgumentCompleter -Native -CommandName metastore, metastore-kv -ScriptBlock {
    param($word, $command, $cursor)
    $length = $cursor - $command.Extent.StartOffset
    $env:METASTORE_COMPLETE_LINE = $command.Extent.Text.PadRight($length).Substring(0, $length)
    $encoding = [Console]::OutputEncoding
    try {
        [Console]::OutputEncoding = [System.Text.UTF8Encoding]::new()
        $kind, $lines = metastore completion powershell --reply 2>$null
    } finally {
        [Console]::OutputEncoding = $encoding
        $env:METASTORE_COMPLETE_LINE = $null
    }
    # PowerShell completes file names if nothing is returned, but not if an empty string is.
    if ($kind -eq 'files') { return }
    if (-not $lines) { return '' }
    foreach ($line in $lines) {
        $text, $label, $tip = $line.Split([char]9)
        [System.Management.Automation.CompletionResult]::new($text, $label, 'ParameterValue', $tip)
    }
}
`;

export const completionScripts: Readonly<Record<Shell, string>> = { bash, zsh, fish, powershell };
