#!/usr/bin/env bats
# Command-line behaviour that all programs share: JSON errors, subcommand help and shell completion.
load ../lib/cluster
load shell/help

PROGRAMS=(mdserver partd replpush routegen splitter zkctl partc httpgate respgate)
COMPLETION=$BATS_TEST_DIRNAME/../../etc/completion

setup() {
  export CANTLE_CONFIG=$BATS_TEST_TMPDIR/conf CANTLE_COORD=file://$BATS_TEST_TMPDIR/coord
  : >"$CANTLE_CONFIG"
}
teardown() {
  if [ -n "${SPAWN_PID:-}" ] && kill "$SPAWN_PID"; then wait "$SPAWN_PID"; fi
}

# json_error STATUS CODE COMMAND…: the command prints one JSON error on stderr and nothing else.
json_error() {
  run "-$1" --separate-stderr "${@:3}"
  assert_output ""
  run -0 jq -r 'select(.error != "") | .program + " " + .code' <<<"${stderr:?}"
  assert_output "$3 $2"
}

bash_completes() { # LINE
  # shellcheck source=etc/completion/cantle.bash
  source "$COMPLETION/cantle.bash"
  COMP_LINE=$1 COMP_POINT=${#1} _cantle "${1%% *}"
  echo "${COMPREPLY[*]}"
}

# check_help PROGRAM [SUBCOMMAND...]: prints what is wrong with this help and those below it.
check_help() {
  local help examples subcommand title='For example:'
  help=$("$@" --help) || return
  if [ $# = 1 ]; then title='Common uses:'; fi
  examples=$(sed -n '5,/^$/p' <<<"$help")
  [[ $help =~ ^[^$'\n']+$'\n'"Usage: $*"[^$'\n']*$'\n\n'"$title"$'\n' ]] || echo "$*: does not start with examples"
  [[ $examples == *"$*"* ]] || echo "$*: no example runs it"
  if [ $# = 1 ]; then
    [[ $(grep -c '^  # ' <<<"$examples") == [3-6] ]] || echo "$*: needs three to six common uses"
  fi
  while read -r subcommand; do
    check_help "$@" "$subcommand" || return
  done < <(full_help "$@" | described_subcommands)
}

# check_size PROGRAM [SUBCOMMAND...]: prints where this help and those below it are too large or omit a name.
check_size() {
  local help full name
  help=$("$@" --help) || return
  (($(wc -l <<<"$help") <= 48)) || echo "$*: more than 48 lines"
  (($(wc -L <<<"$help") <= 100)) || echo "$*: more than 100 columns"
  full=$(full_help "$@") || return
  help=" $(sed '1,/^$/d' <<<"$help" | sed '1,/^$/d' | tr ',\n' '  ')" # without the usage and the examples
  for name in $(described_flags <<<"$full" | grep -vx -- '-[cohV]') $(described_subcommands <<<"$full"); do
    [[ $help == *" $name "* ]] || echo "$*: does not name $name"
  done
  for name in $(described_subcommands <<<"$full"); do check_size "$@" "$name" || return; done
}

headings() { "$@" --help | grep -oP '^[A-Z][\w ]*(?=:$|, described)' | paste -sd '|'; }

@test "an invalid variable is refused by name, unless a flag overrides it" {
  local program
  for program in "${PROGRAMS[@]}"; do
    run -64 env CANTLE_TLS_MODE=required "$program" config
    assert_output --regexp 'required not in .*--tls-mode comes from CANTLE_TLS_MODE'
  done
  for setting in CANTLE_CACHE_MIB=2Q CANTLE_MAX_CONNECTIONS=0 CANTLE_SESSION_MS=1x CANTLE_TCP_ONLY=maybe CANTLE_LOG_LEVEL=loud; do
    run -64 env "$setting" partd config
    assert_output --partial "comes from ${setting%=*}"
  done
  run -64 env CANTLE_KEEP_SPACE=maybe partc txn /dev/null
  assert_output --partial 'comes from CANTLE_KEEP_SPACE'
  run -64 env CANTLE_COORD=localhost zkctl status
  assert_output --partial 'comes from CANTLE_COORD'
  CANTLE_TLS_MODE=required partd config --tls-mode off
  run -64 env CANTLE_TLS_MODE=off partd config --tls-mode required
  refute_output --partial CANTLE_
}

@test "a size with a unit, or a value outside two alternatives, is refused with the accepted form" {
  local flag
  for flag in --memory-mib --cache-mib --retention-mib; do
    run -64 partd config "$flag" 4G
    assert_output --partial "$flag: '4G' has a unit; give a plain number of MiB, such as 4096 for 4 GiB"
  done
  run -64 partd config --scrub-rate-kib '1.5 MB'
  assert_output --partial 'give a plain number of KiB'
  run -64 partd config --memory-mib 5
  assert_output --partial "'5' is not valid; expected a number from 128 to 16777216, or auto"
  partd config --memory-mib auto --cache-mib 0x1b
}

@test "a URL in place of an address is called a URL" {
  run -64 partc tables --endpoints redis://127.0.0.1:1
  assert_output --partial 'is a URL; give partd addresses'
  run -64 httpgate run --listen http://127.0.0.1:0
  assert_output --partial 'a URL is not an address; expected host:port'
}

@test "a misspelt variable gets a warning with the right name" {
  local pair
  for pair in ENDPOINT:ENDPOINTS CORD:COORD COROD:COORD LOGLEVEL:LOG_LEVEL tls_ca:TLS_CA TOKN_FILES:TOKEN_FILE CONFG:CONFIG; do
    run -0 --separate-stderr env "CANTLE_${pair%:*}=secret" partc config
    assert_regex "$stderr" "unknown-variable ignored=CANTLE_${pair%:*} did_you_mean=CANTLE_${pair#*:}\$"
  done
  run -0 env CANTLE_CORD= CANTLE_=x CANTLE_IP=x CANTLE_CLUSTER_ID=x partd config
  refute_output --partial unknown-variable
}

@test "no program warns of a variable that another part of cantle uses" {
  local program root=$BATS_TEST_DIRNAME/../.. names=$BATS_TEST_TMPDIR/names
  local -a others
  {
    for program in "${PROGRAMS[@]}"; do "$program" --help-all; done
    grep -rh --exclude=cli.bats --exclude=cantle.conf.5 --exclude='misspelt_variables.*' -I CANTLE_ "$root"/{cmd,lib,etc,man,systemd,test}
  } | grep -oP 'CANTLE_\w*[A-Z]\b' | sort -u >"$names"
  for program in "${PROGRAMS[@]}"; do
    # Its own variables would need valid values.
    mapfile -t others < <(grep -vxFf <("$program" --help-all | grep -oP 'CANTLE_\w+') "$names" |
      grep -vxE 'CANTLE_(CONFIG|KEEP_SPACE|CRASH_AT|TIME_SCALE)')
    run -0 env "${others[@]/%/=x}" "$program" config
    refute_output --partial unknown-variable
  done
}

@test "a second configuration file is refused" {
  run -64 partd config -c "$CANTLE_CONFIG" -c /dev/null
  assert_output --partial --config
}

# bats test_tags=full
@test "usage and configuration errors are JSON with --json" {
  local program
  for program in "${PROGRAMS[@]}"; do
    json_error 64 USAGE "$program" $'no"such\nsubcommand' --json
    json_error 64 USAGE "$program" config --no-such-flag -o json
    CANTLE_OUTPUT=json json_error 78 IDENTITY "$program" config --config "$BATS_TEST_TMPDIR/missing"
  done
  json_error 64 USAGE cantle-local $'no"such\\\nsubcommand' --json
}

@test "run-time errors are JSON with --json, or with json set in the file" {
  zkctl init
  json_error 3 NO_SUCH_TABLE zkctl table show t --json
  json_error 3 NO_SUCH_TABLE splitter split t 1 --json
  json_error 3 NO_SUCH_TABLE partc put t k v --json
  json_error 75 CANCELLED zkctl wait table:t:exists --timeout 10ms --json
  json_error 75 CANCELLED replpush once --id p1 --data-dir "$BATS_TEST_TMPDIR" --timeout 10ms --json
  echo 'json = true' >"$CANTLE_CONFIG"
  json_error 3 NO_SUCH_TABLE zkctl table show t
}

@test "every help starts with its description, usage and examples" {
  local program
  for program in $(user_programs); do
    run -0 check_help "$program"
    assert_output ''
  done
}

@test "every help fits two screens, and names all its flags and subcommands" {
  local program
  for program in $(user_programs); do
    run -0 check_size "$program"
    assert_output ''
  done
}

@test "a subcommand describes its own flags first, and only names the global ones" {
  assert_equal "$(headings zkctl table create)" \
    'For example|Positionals|Options|Partitioning and placement options|Global options'
  run -0 zkctl table create --help
  assert_output --partial --tls-client-auth
  refute_output --partial 'PEM file'
}

@test "a subcommand describes the global flags that are meant for it" {
  run -0 routegen watch --help
  assert_line --regexp '^  --dead-timeout DURATION +Replace'
  run -0 partd run --help
  assert_output --regexp 'Options:.*--data-dir DIR.*described in partd run --help-all:.*--tls-ca '
  run -0 partd run --help-all
  assert_output --regexp 'Options:.*--data-dir DIR.*Tuning options:.*--cache-mib N.*TLS options:.*--tls-ca FILE'
}

@test "descriptions wrap at the width of a terminal" {
  run -0 script -qec 'stty cols 80; zkctl table create --help' /dev/null </dev/null
  refute_line --regexp '^.{82}' # a line ends with a carriage return
}

@test "cantle-local has help for each subcommand, and completes its flags" {
  assert_equal "$(cantle-local help up)" "$(cantle-local up --help)"
  run -64 cantle-local help nonsense
  assert_equal "$(cantle-local __complete logs -- | xargs)" '--dir --follow --help --lines --version'
  assert_equal "$(cantle-local __complete run --tl | xargs)" '--tls --tls-mode'
}

@test "help lists subcommands first and shows no internal type names" {
  for program in "${PROGRAMS[@]}"; do
    run -0 "$program" --help
    assert_output --regexp 'Subcommands:.*Options:'
    refute_output --regexp 'UINT|TEXT'
  done
  run -0 zkctl table create --help
  assert_line --regexp '--replicas N .*1 to 9; default: 3'
}

@test "help SUBCOMMAND prints what --help prints" {
  assert_equal "$(partc help)" "$(partc --help)"
  assert_equal "$(partc help lock)" "$(partc lock --help)"
  assert_equal "$(partc help delete t --prefix k)" "$(partc delete --help)"
  assert_equal "$(zkctl help table drop)" "$(zkctl table drop --help)"
  assert_equal "$(zkctl table help drop)" "$(zkctl table drop --help)"
  run -64 partc help nonsense
  assert_output --partial "unknown subcommand 'nonsense'"
}

# bats test_tags=full
@test "run --help lists every option of each daemon" {
  local program flag
  for program in mdserver partd replpush; do
    run -0 "$program" run --help
    assert_output --partial --data-dir
    for flag in $("$program" --help | grep -oE -- '--[a-z-]+'); do assert_output --partial -- "$flag"; done
  done
}

@test "bash completes subcommands, flags and values" {
  local program
  echo 'broken = 1' >"$CANTLE_CONFIG"
  for program in "${PROGRAMS[@]}"; do
    assert_equal "$(bash_completes "$program conf")" config
    assert_equal "$(bash_completes "$program config -o ")" "json name table tsv"
  done
  assert_equal "$(bash_completes "zkctl --coord file:///c --cluster node table dr")" drop
  assert_equal "$(bash_completes "zkctl table drop t --acc")" --accept-loss
  assert_equal "$(bash_completes "partd run --overl")" --overlay-mib
  assert_equal "$(bash_completes "partd run --log-level=d")" debug
  assert_equal "$(bash_completes "partc get t -- --r")" ""
  assert_equal "$(bash_completes "cantle-local st")" "status stop start"
  assert_equal "$(bash_completes "cantle-local down --p")" --purge
}

# bats test_tags=full
@test "an interactive zsh completes subcommands, flags and values" {
  command -v zsh >/dev/null || skip "no zsh"
  run -0 timeout 60 zsh -f -s "$COMPLETION" "$BATS_TEST_TMPDIR/line" <<'END'
zmodload zsh/zpty
zpty shell zsh -f -i
zpty -w shell "bindkey -e; fpath=($1 \$fpath); autoload compinit; compinit -u -D; echo \$((6 * 7))ready"
zpty -r shell seen '*42ready*'
zpty -w shell $'zkctl tab\tdr\t--acc\t--output=j\t\C-aecho \C-e'" >$2; echo \$((6 * 7))done"
zpty -r shell seen '*42done*'
zpty -d shell
END
  assert_equal "$(<"$BATS_TEST_TMPDIR/line")" "zkctl table drop --accept-loss --output=json"
}

@test "both completion scripts cover every program" {
  local program
  for program in $(user_programs); do
    grep -qw "^complete .*$program" "$COMPLETION/cantle.bash"
    grep -qw "^#compdef .*$program" "$COMPLETION/_cantle"
  done
}

# bats test_tags=full
@test "replpush says why it waits if --data-dir is not partd's" {
  local dir=$BATS_TEST_TMPDIR
  spawn "$dir/log" replpush run --id p1 --data-dir "$dir/wrong" --socket "$dir/r.sock"
  wait_for 20 grep "not-attached .*$dir/wrong.*check that --data-dir" "$dir/log"
  run -75 replpush once --id p1 --data-dir "$dir/wrong" --timeout 10ms
  assert_output --partial 'check that --data-dir'
  assert_equal "$(grep -c not-attached "$dir/log")" 1
}

# bats test_tags=full
@test "the replpush subcommands authenticate with --token-file" {
  local dir=$BATS_TEST_TMPDIR
  echo secret >"$dir/token"
  spawn "$dir/log" replpush run --id p1 --data-dir "$dir" --partd "$dir/p.sock" --socket "$dir/r.sock" --token-file "$dir/token"
  wait_for 10 replpush list --socket "$dir/r.sock" --token-file "$dir/token"
  run -77 replpush list --socket "$dir/r.sock"
}

# bats test_tags=full
@test "splitter auto reloads its log level on SIGHUP" {
  zkctl init
  echo 'log-level = "error"' >"$CANTLE_CONFIG"
  spawn "$BATS_TEST_TMPDIR/log" splitter auto
  wait_for 20 zkctl cat tasks/splitter-auto
  : >"$CANTLE_CONFIG"
  kill -HUP "$SPAWN_PID"
  wait_for 10 grep reloaded "$BATS_TEST_TMPDIR/log"
}
