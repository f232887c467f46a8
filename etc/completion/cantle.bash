# Bash completion for the cantle programs. Each program lists its own subcommands, flags and values.
# shellcheck shell=bash

_cantle() {
  local -a words
  local word
  # Split the line here, because COMP_WORDS also breaks at the ":" and "=" in values such as zk://host:2181.
  # The extra character keeps an empty last word.
  read -ra words <<<"${COMP_LINE:0:COMP_POINT}."
  words[-1]=${words[-1]%.}
  if [[ ${words[-1]} == --*=* ]]; then
    word=${words[-1]}
    words[-1]=${word%%=*}
    words+=("${word#*=}")
  fi
  mapfile -t COMPREPLY < <("${1/#\~\//$HOME/}" __complete "${words[@]:1}" 2>/dev/null | cut -f1)
}

complete -o default -F _cantle cantle-local httpgate mdserver partc partd replpush respgate routegen splitter zkctl
