# Errors and other messages.
# shellcheck shell=bash

say() { printf '%s\n' "$*" >&2 || true; }
die() { # STATUS TEXT
  local status=$1
  shift
  if [ -n "${JSON_ERRORS:-}" ]; then
    local text=$* codes=([3]=NOT_FOUND [4]=CONFLICT [64]=USAGE [69]=UNAVAILABLE [78]=IDENTITY)
    text=${text//\\/\\\\}
    text=${text//\"/\\\"}
    printf '{"program":"cantle-local","code":"%s","error":"%s"}\n' "${codes[status]:-FAULTED}" "${text//[[:cntrl:]]/ }" >&2
  else
    say "cantle-local: $*"
  fi
  exit "$status"
}

value() { # FLAG VALUE …: the value of a flag
  [ $# -ge 2 ] || die 64 "$1 requires a value"
  printf '%s' "$2"
}
