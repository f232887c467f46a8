# An rclone server on loopback, for tests and benchmarks.
# shellcheck shell=bash

REMOTE_PASSWORD=not-for-logs

# serve_remote DIR webdav|sftp: serves DIR/objects, and defines the remotes `store` and `secret`, which is encrypted.
# Sets REMOTE_PID. The server caches directories, so change the objects only through it.
serve_remote() {
  local port obscured deadline=$((SECONDS + 60))
  mkdir -p "$1/objects"
  export RCLONE_CONFIG=$1/rclone.conf
  touch "$RCLONE_CONFIG" "$1/$2.log"
  RCLONE_AUTHORIZED_KEYS='' RCLONE_PASS=$REMOTE_PASSWORD rclone serve "$2" "$1/objects" --addr 127.0.0.1:0 --user test \
    --cache-dir "$1/cache" --dir-cache-time 1h </dev/null >"$1/$2.log" 2>&1 3>&- &
  export REMOTE_PID=$!
  until port=$(grep -oPm 1 '127.0.0.1:\K\d+' "$1/$2.log"); do
    ((SECONDS < deadline)) || { cat "$1/$2.log" >&2 && return 1; }
    sleep 0.05
  done
  obscured=$(rclone obscure - <<<"$REMOTE_PASSWORD")
  printf '%s\n' '[store]' "type = $2" "url = http://127.0.0.1:$port" 'host = 127.0.0.1' "port = $port" \
    'user = test' "pass = $obscured" \
    '[secret]' 'type = crypt' 'remote = store:encrypted' "password = $obscured" >"$RCLONE_CONFIG"
}
