#!/bin/bash
# image.sh IMAGE: unpacks the image, and runs its entry point and health check as its configuration says.
# It uses namespaces instead of a container runtime, which many test machines cannot run.
set -euo pipefail
[[ $EUID != 0 || -n ${OWN_NETWORK:-} ]] || OWN_NETWORK=1 exec unshare --net "$0" "$@"
image=$(realpath "$1")
# shellcheck source=test/portable/roots.bash
source "${0%/*}/roots.bash"
container=''
trap '[ -z "$container" ] || kill -KILL "$container"; wait; rm -rf --one-file-system "$work"' EXIT
trap 'tail -n 20 "$work/log"; echo "image.sh: line $LINENO failed" >&2' ERR

# The clients use an address that a server on 127.0.0.1 does not answer.
host=192.0.2.1
ip link set lo up
ip address add $host/32 dev lo

mkdir "$root"
tar -xf "$image" -C "$work"
for layer in $(jq -r '.[0].Layers[]' "$work/manifest.json"); do tar -xpf "$work/$layer" --numeric-owner -C "$root"; done
config() { jq -er ".config | $1" "$work/$(jq -r '.[0].Config' "$work/manifest.json")"; }
user=$(config .User) volume=$(config '.Volumes | keys[0]')
mapfile -t variables < <(config '.Env[]')
mapfile -t entry_point < <(config '.Entrypoint[]')
mapfile -t health_check < <(config '.Healthcheck.Test[1:][]')
read -r http resp cluster < <(config '.ExposedPorts | keys | map(rtrimstr("/tcp")) | join(" ")')
as_configured=(setpriv --reuid "${user%:*}" --regid "${user#*:}" --clear-groups --no-new-privs --pdeathsig KILL
  env -i -C "$(config .WorkingDir)" "${variables[@]}")
cp -a "$root$volume" "$work/volume"
export BIND=$work/volume:$volume
mv "$root" "$work/layers"

eventually() {
  local deadline=$((SECONDS + 90))
  until "$@" >/dev/null 2>&1; do
    ((SECONDS < deadline)) || return 1
    sleep 0.2
  done
}
new_container() { rm -rf --one-file-system "$root" && cp -a "$work/layers" "$root"; }
init() { pgrep -P "$container"; }
inside() { timeout 60 nsenter --target "$(init)" --mount --pid --uts --ipc "${as_configured[@]}" "$@"; }
exited() { ! kill -0 "$container"; }
redis() { timeout 20 redis-cli -h $host -p "$resp" "$@"; }
http_status() { curl -s --noproxy '*' -m 20 -o /dev/null -w '%{http_code}' "$@" "http://$host:$http/v1/tables"; }

# start COMMAND...: in a new container, which shares only the volume with the previous one.
start() {
  new_container
  test/portable/enter.sh "$root" "${as_configured[@]}" "$@" 2>"$work/log" &
  container=$!
  eventually inside "${health_check[@]}"
}
stop() {
  kill -TERM "$(init)"
  eventually exited
  wait "$container"
  container=''
}

new_container
status=0
in_root 60 "${as_configured[@]}" "${entry_point[@]}" 2>"$work/log" || status=$?
[ $status = 5 ]
grep -q -- --no-auth "$work/log"
echo "ok: without a token or --no-auth, the image refuses to start"

token=$(openssl rand -hex 16)
start "CANTLE_LOCAL_TOKEN=$token" "${entry_point[@]}"
[ "$(inside id -un)" = cantle ]
[ "$(ps -o uid= -p "$(init)")" -gt 0 ]
[[ $(redis set k v) == NOAUTH* ]]
[ "$(REDISCLI_AUTH=$token redis set k v)" = OK ]
[ "$(http_status)" = 401 ]
[ "$(http_status -H "Authorization: Bearer $token")" = 200 ]
[ "$(http_status -H "Authorization: Bearer $token" -H 'Host: cantle')" = 200 ]
# shellcheck disable=SC2016  # as in the manual
inside bash -c 'eval "$(cantle-local env)" && zkctl table create orders && partc incr orders n'
echo "ok: it runs as an ordinary user, and both gateways require the token"

inside cantle-local stop respgate
status=0
inside "${health_check[@]}" >/dev/null || status=$?
[ $status = 3 ]
stop
echo "ok: the health check notices a stopped daemon, and SIGTERM ends the container with status 0"

for _ in after-stop after-kill; do
  start "CANTLE_LOCAL_TOKEN=$token" "${entry_point[@]}"
  [ "$(REDISCLI_AUTH=$token redis get k)" = v ]
  kill -KILL "$(init)"
  wait "$container" 2>/dev/null || container=''
done
echo "ok: a new container serves the volume's data, also after SIGKILL"

rm -r "${work:?}/volume"/*
start "${entry_point[@]}" --no-auth --servers 3
[ "$(redis set k v)" = OK ]
[ "$(redis -c -p "$cluster" get k)" = v ]
inside cantle-local status | grep -c '^p3 *serving' >/dev/null
stop
echo "ok: --no-auth serves without a token, arguments override the defaults, and the Cluster port is open"
echo "test-image: ok"
