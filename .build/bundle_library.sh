#!/bin/bash
# bundle_library.sh FILE LIBRARIES NOTICES: makes a copy of libcantle work on systems that lack its dependencies.
# It needs only glibc, libstdc++ and OpenSSL afterwards, which it shares with the application. See bundle.sh for the
# directories; LIBRARIES must hold no other libraries yet.
set -euo pipefail
file=$1 libraries=$2 notices=$3
"$(dirname "$0")/bundle.sh" 'lib@(uv|xxhash|murmurhash|isal|absl_*).so*' "$libraries" "$notices" "$file"

# A process loads only one library for each soname. Unique names keep these copies and the application's own apart.
replacements=()
for copy in "$libraries"/*.so*; do
  [ ! "$copy" -ef "$file" ] || continue
  name=${copy##*/} hash=$(sha256sum <"$copy")
  unique=${name/.so/-${hash:0:8}.so}
  patchelf --set-soname "$unique" "$copy"
  mv "$copy" "$libraries/$unique"
  replacements+=(--replace-needed "$name" "$unique")
done
# With DT_RUNPATH, the loader would ignore the application's own search path, and load the system's OpenSSL or libstdc++
# in the place of a newer one that the application needs later, as a conda Python does.
for copy in "$file" "$libraries"/*.so*; do
  patchelf "${replacements[@]}" "$copy"
  patchelf --force-rpath --set-rpath "$(patchelf --print-rpath "$copy")" "$copy"
done
