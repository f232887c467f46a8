#!/usr/bin/env bats
# Spatial tables of both replication kinds, named after the kind.
load ../lib/cluster

boxes() { "$BATS_TEST_DIRNAME/../lib/boxes.py" "$@"; }
rpc() { "$BATS_TEST_DIRNAME/../lib/rpc.py" "$CLUSTER_DIR/run/$1.sock" "${@:2}"; }

setup_file() {
  cluster_up --servers 4 --mdservers 1
  export INPUT=$BATS_FILE_TMPDIR/input.tsv
  boxes points 2 3000 >"$INPUT"
  for table in push quorum; do
    # One partition per quadrant, and one more that starts at 2,2.
    printf '%s\n' 2,2 0,0 -1.7976931348623157e308,0 0,-1.7976931348623157e308 |
      zkctl table create "$table" --keyspace space:2 --replication "$table" --servers p1,p2,p3 --points -
    partc load "$table" "$INPUT"
    verified "$table" --against "$INPUT"
  done
}
teardown_file() { cluster_down; }
setup() { cd "$BATS_TEST_TMPDIR" || return; }
teardown() {
  touch stop
  cluster_diagnose
}

@test "a record is identified by its point and its key" {
  zkctl table create places --keyspace space:2 --replication quorum
  partc put places berlin capital --point 13.40,52.52
  partc put places berlin town --point -71.19,44.47
  assert_equal "$(partc get places berlin --point 13.4,52.52)" capital
  run -3 partc get places berlin --point 13.4,52.5
  assert_equal "$(partc scan places --box 5:15,47:55 --json | jq -c '[.key, .point, .value]')" '["berlin",[13.4,52.52],"capital"]'
  assert_equal "$(partc scan places --after berlin --point -71.19,44.47 -o tsv | cut -f2 | tail -n 1)" 13.4,52.52
  partc cas places visits 1 --expect-absent --point -0,0
  assert_equal "$(partc incr places visits --point 0,-0)" 2
  partc delete places visits --point 0,0
  partc batch places --key-field id --point-fields at <<<'{"id": "lima", "at": [-77.04, -12.05]}'
  assert_equal "$(partc delete places --box :0,:)" 2
  assert_equal "$(partc count places)" 1
}

# bats test_tags=full
@test "points are printed as people write them" {
  zkctl table create grid --keyspace space:4 --replication quorum
  partc put grid k v --point 500000,-0.0001,0,1e+300
  assert_equal "$(partc dump grid --format tsv | cut -f2)" 500000,-0.0001,0,1e300
  verified grid
  run -1 splitter split grid 1
  assert_output --partial 'has one record, (500000,-0.0001,0,1e300) k'
}

# bats test_tags=full
@test "bad points and boxes get clear errors" {
  zkctl table create plain
  while IFS='|' read -r code command message; do
    read -ra words <<<"$command"
    run "-$code" "${words[@]}"
    assert_output --partial "$message"
  done <<'END'
64|partc put push k v --point nan,1|NaN
64|partc put push k v --point 1,2,3|2 coordinates, not 3
1|partc put quorum a-long-key-without-any-point v|--point
64|partc put plain k v --point 1,2|not spatial
64|partc scan push --box 15:5,47:55|inverted
64|partc scan push --box 1:2|2, not 1
64|partc scan plain --box 1:2|needs a spatial table
64|partc delete push --prefix k|use --box
64|partc load push /dev/null --key-field name|--point-fields
64|zkctl table create nine --keyspace space:9|1 to 8
END
  run -1 partc load push --key-field name --point-fields lon,lat --keep-going <<<$'name,lon,lat\na,1,\nb,NaN,2\nc,"1,500",2'
  assert_output --partial "decimal point"
  assert_output --partial "line 3 rejected: key 'b': coordinate 'NaN'"
}

@test "box queries equal brute force in every read mode" {
  for mode in push "push --level one --reverse" "push --direct $CLUSTER_DIR/p2" quorum "quorum --consistent --reverse"; do
    read -ra how <<<"$mode"
    boxes check "$INPUT" "${how[0]}" 8 "${how[@]:1}"
  done
}

# bats test_tags=full
@test "a box query skips partitions and gaps" {
  for direction in --keys-only --reverse; do
    run -0 partc scan quorum --box -3:3,-7:-3 --stats --level session "$direction"
    [[ $output =~ requests=2\ examined=([0-9]+)\ returned=([0-9]+) ]]
    ((BASH_REMATCH[1] > BASH_REMATCH[2] && BASH_REMATCH[1] < 3 * BASH_REMATCH[2]))
  done
}

# bats test_tags=full
@test "a thin box in eight dimensions is read in several pages" {
  zkctl table create eight --keyspace space:8
  boxes points 8 6000 >eight.tsv
  partc load eight eight.tsv
  wanted=$(grep -P ',1\.0\t' eight.tsv | cut -f1 | sort)
  for direction in --keys-only --reverse --keys-only; do
    assert_equal "$(partc scan eight --box :,:,:,:,:,:,:,1:1 -o name "$direction" | sort)" "$wanted"
    partc scan eight --box :,:,:,:,:,:,:,1:1 -o name --stats --level session "$direction" 2>stats >/dev/null
    run -1 grep 'requests=1 ' stats
    verified eight # flushes the memtables
  done
}

# bats test_tags=full
@test "the cities of the time zone database are found by position" {
  # Positions are in ISO 6709 form: latitude as +DDMM[SS], then longitude as +DDDMM[SS].
  awk -F'\t' 'function degrees(s, n) { return (s ~ /^-/ ? -1 : 1) * (substr(s, 2, n) + substr(s, n + 2, 2) / 60 + substr(s, n + 4) / 3600) }
    BEGIN { print "name,lat,lon" }
    !/^#/ { half = int(length($2) / 2); print $3 "," degrees(substr($2, 1, half), 2) "," degrees(substr($2, half + 1), 3) }' \
    /usr/share/zoneinfo/zone1970.tab >cities.csv
  zkctl table create cities --keyspace space:2
  partc load cities cities.csv --key-field name --point-fields lon,lat --value-field name
  verified cities
  splitter split cities point:0,0
  run -0 partc scan cities --box 5:15,47:55 -o name
  assert_line Europe/Berlin
  refute_line Europe/Paris
  awk -F, 'NR > 1 { print $1 "\t" $3 "," $2 "\t" $1 }' cities.csv >cities.tsv
  boxes check cities.tsv cities 15
}

# bats test_tags=full
@test "an outside client encodes keys as the manual says, and the server checks them" {
  for table in push quorum; do
    assert_equal "$(rpc p4 route '{"table": "'$table'"}' | jq .dimensions)" 2
    rpc p4 put '{"table": "'$table'", "value": "v", "key": {"hex": "'"$(boxes key -70.5,33 far)"'"}}'
    assert_equal "$(partc get "$table" far --point -70.5,33)" v
    assert_equal "$(rpc p4 scan '{"table": "'$table'", "box": "-71:-70,33:33", "level": 2}' | jq -r '.records[].key[17:]')" far
    partc delete "$table" far --point -70.5,33
    for key in "$(boxes key nan,1 k)" "$(boxes key 1,2,3 k)" "$(boxes key 1,2 '')"; do
      run -1 rpc p1 put '{"table": "'$table'", "value": "v", "key": {"hex": "'"$key"'"}}'
      assert_output --partial INVALID
    done
    run -1 rpc p1 scan '{"table": "'$table'", "box": "2:1,1:2"}'
    assert_output --partial inverted
  done
}

# bats test_tags=full
@test "dumps and backups keep every point exactly" {
  for format in jsonl tsv; do
    zkctl table create "$format" --keyspace space:2
    partc dump quorum --format "$format" | partc load "$format"
    verified "$format" --against "$INPUT"
  done
  for table in push quorum; do
    partc backup "$table" "$table.backup"
    partc restore "$table.backup" --as "$table-copy" --verify
    boxes check "$INPUT" "$table-copy" 3
  done
  zkctl table create flat
  run -4 partc restore push.backup --as flat
}

# bats test_tags=full
@test "routegen draws the regions of a plane" {
  routegen draw push --box -8:8,-8:8 >push.svg
  /usr/bin/python3 -c 'import xml.dom.minidom as x; x.parse("push.svg")'
  assert_equal "$(grep -o 'hsl([0-9]*' push.svg | sort -u | wc -l)" 5
  assert_equal "$(grep -c 'width="384" height="384"' push.svg)" 3
}

rounds_above() { (($(wc -l <"$1") > $2)); }
another_round() { for table in push quorum; do wait_for 90 rounds_above "$table.rounds" "$(wc -l <"$table.rounds")"; done; }

# bats test_tags=full
@test "box queries equal brute force during writes, splits, merges, moves and failover" {
  checkers=()
  for table in push quorum; do
    touch "$table.rounds"
    boxes churn "$INPUT" "$table" stop >"$table.rounds" 3>&- 4>&- &
    checkers+=($!)
  done
  another_round
  for table in push quorum; do
    splitter merge "$table" point:1,1 point:2,2
    splitter split "$table" point:-1,-1 --at -3,-3
  done
  wait_for 90 zkctl node replace p3 p4 --table push --timeout 90s # refused while a child is backfilled
  zkctl node replace p3 p4 --table quorum --timeout 90s
  another_round
  server kill "$(routegen table quorum --json | jq -rs 'map(.leader // empty)[0]')"
  another_round
  for table in push quorum; do splitter split "$table" point:1,-1; done
  another_round
  touch stop
  for pid in "${checkers[@]}"; do wait "$pid"; done
}
