#!/bin/bash
# error_wording.sh FILE...: fails if code compares an error's text with words. Redis codes, in capitals, are allowed.
set -eu
if grep -HnP --exclude=error_phrases.h --exclude=unknown_method.h \
  '(error|reply)(\(\))?(\.|->)text(\.(r?find|starts_with|ends_with)\(| [=!]= )"[^"]*[a-z]' "$@"; then
  echo "the lines above depend on an error's wording: test its code or detail instead"
  exit 1
fi
