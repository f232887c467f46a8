#!/usr/bin/env bash
# A lock with fencing tokens, built from compare-and-swap as any client can. Prefer `partc lock`, which also renews
# the lock and queues waiters; see cantle-guide(7). It needs jq, and writes report.log in the current directory.
#
#   zkctl table create locks && bash lock.sh

# acquire NAME TTL: prints the token; status 4 if the lock is held.
acquire() {
  local reply
  reply=$(partc cas locks "$1" "$HOSTNAME" --expect-absent \
    --ttl "$2" --json) && jq -r .version <<<"$reply"
}

# renew NAME TTL TOKEN: prints the next token; status 4 if it is lost.
renew() {
  local reply
  reply=$(partc cas locks "$1" "$HOSTNAME" --expect-version "$3" \
    --ttl "$2" --json) && jq -r .version <<<"$reply"
}

# release NAME TOKEN
release() { partc cas locks "$1" --delete --expect-version "$2"; }

# fenced_append FILE TOKEN TEXT: the resource refuses older tokens.
fenced_append() (
  LC_ALL=C
  exec 9>>"$1" && flock 9 || exit
  newest=$(tail -n 1 "$1" | cut -d ' ' -f 1)
  [[ ! $2 < $newest ]] && echo "$2 $3" >&9
)

token=$(acquire report 5m) &&
  fenced_append report.log "$token" started &&
  token=$(renew report 5m "$token") &&
  fenced_append report.log "$token" finished &&
  release report "$token"
