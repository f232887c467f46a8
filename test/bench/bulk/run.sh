#!/bin/bash
# Compares Python's put_many with partc load, and a range delete with one of a tenth of the records.
#
#   [ROUNDS=3] test/bench/bulk/run.sh [RECORDS]     default: 500000
#
# Each measurement has a new range table on three servers, 16-byte keys in order and 100-byte values. partc reads a TSV
# file, and put_many a generator. The delete rate is per second of the servers' CPU time, and includes the flush to the
# index: a small delete fits in the memtable, so it returns before that work is done. Exit status 2: a target was missed.
set -euo pipefail
# shellcheck source=test/bench/lib.bash
source "$(dirname "$0")/../lib.bash"
PYTHONPATH=$(dirname "$(command -v partd)")/../python
export PYTHONPATH PYTHONDONTWRITEBYTECODE=1
records=${1:-500000}

# note TEST SYSTEM RATE
note() { jq -nc --arg test "$1" --arg system "$2" --argjson rate "$3" '{$test, $system, values: [$rate]}' >>"$work/results"; }
put_many() {
  /usr/bin/python3 - "$@" <<'END'
import sys, time, cantle
db, table, count, value = cantle.Client(timeout=60), sys.argv[1], int(sys.argv[2]), b"0" * 100
began = time.monotonic()
db.put_many(table, ((b"k%015d" % n, value) for n in range(count)))
print(int(count / (time.monotonic() - began)))
END
}
server_ticks() { cut -d ' ' -f 1 "$work"/cluster/run/p?.pid | xargs -I{} cat /proc/{}/stat | awk '{ sum += $14 + $15 } END { print sum }'; }
flush() { partc verify "$1" --quick --timeout 30m >/dev/null; }
delete_rate() {
  local ticks deleted
  flush "$1"
  ticks=$(server_ticks)
  deleted=$(partc delete "$1" --prefix k --timeout 60s)
  flush "$1"
  echo $((deleted * $(getconf CLK_TCK) / ($(server_ticks) - ticks)))
}

seq -f "k%015.0f"$'\t'"$(printf %0100d 0)" 0 $((records - 1)) >"$work/input.tsv"
for _ in $(seq "${ROUNDS:-3}"); do
  up --tcp-only
  for table in loaded large small; do zkctl table create "$table" >/dev/null; done
  note write 'partc load' "$(partc load loaded "$work/input.tsv" --json | jq '.records_per_second | floor')"
  note write put_many "$(put_many large "$records")"
  note delete large "$(delete_rate large)"
  put_many small $((records / 10)) >/dev/null
  note delete 'a tenth' "$(delete_rate small)"
  down
done

echo 'The range of the rounds, and the ratio of the medians, per second'
compare_rates write put_many 'partc load' 0.8
compare_rates delete large 'a tenth' 0.8
exit "$missed"
