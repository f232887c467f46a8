#!/bin/bash
# counted.sh COMMAND...: runs a benchmark so that costs.py can report the allocations of the servers that it starts.
set -euo pipefail
counts=$(mktemp -d -p /dev/shm) library=$(mktemp)
trap 'rm -rf "$counts" "$library"' EXIT
gcc -O2 -shared -fPIC "$(dirname "$0")/count_allocations.c" -o "$library"
ALLOCATION_COUNTS=$counts LD_PRELOAD=$library "$@"
