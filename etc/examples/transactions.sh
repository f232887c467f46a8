#!/usr/bin/env bash
# Transactions from the shell; see cantle-guide(7). It needs jq, and writes job.sh in the current directory.
#
#   cantle-local run -- bash transactions.sh
set -eu

# Create two accounts.
zkctl table create accounts --keyspace hash
zkctl table create ledger
partc put accounts ann 100
partc put accounts bob 100

# Move 50 if the balance allows it, and otherwise exit with status 4.
partc txn <<'END'
{"check": {"table": "accounts", "key": "ann", "min": 50}}
{"incr": {"table": "accounts", "key": "ann", "by": -50}}
{"incr": {"table": "accounts", "key": "bob", "by": 50}}
{"put": {"table": "ledger", "key": "t-17", "value": "ann bob 50"}}
END

# Read both balances at one instant.
partc txn <<'END'
{"get": {"table": "accounts", "key": "ann"}}
{"get": {"table": "accounts", "key": "bob"}}
END

# A unique index: a second table maps each login to its user. The second registration fails and creates no user.
zkctl table create users
zkctl table create logins
register() {
  partc txn <<END
{"check": {"table": "logins", "key": "$2", "absent": true}}
{"put": {"table": "logins", "key": "$2", "value": "$1"}}
{"put": {"table": "users", "key": "$1", "value": {"login": "$2"}}}
END
}
register user-1 admin
register user-2 admin || echo "the login is taken"

# Book a room only if its range is empty. The stamp covers the whole range, so the commit fails if another client
# has inserted a booking since the scan. If it fails with a retry token, the function reads again.
zkctl table create rooms
book() {
  local seen result retry=
  while true; do
    seen=$(partc txn --json <<END
{"scan": {"table": "rooms", "prefix": "$1/", "limit": 1}}
{"stamp": {"retry": "$retry"}}
END
    ) || return
    [ "$(jq -c '.scans[0].records' <<<"$seen")" = '[]' ] || return 4
    result=$(partc txn --json <<END
{"check": {"unchanged": $(jq .stamp <<<"$seen")}}
{"put": {"table": "rooms", "key": "$1/$2", "value": "booked"}}
END
    ) && return
    retry=$(jq -r '.retry // empty' <<<"$result")
    [ -n "$retry" ] || return 1
  done
}
book 101 ann
book 101 bob || echo "the room is taken"

# Write under a lock. The check holds until the lock is released, expires or passes to another holder.
# Do not check the fencing token as a version, because every renewal changes the version.
zkctl table create locks
cat >job.sh <<'JOB'
partc txn --json <<END
$CANTLE_LOCK_CHECK
{"incr": {"table": "ledger", "key": "last-invoice"}}
END
JOB
partc lock locks invoices -- sh job.sh | jq '.results[0]'

# Move a point, which is a delete and a put. The check keeps two concurrent moves from leaving two records.
zkctl table create vans --keyspace space:2
partc put vans v7 full --point 13.4,52.5
partc txn <<'END'
[{"check":  {"table": "vans", "key": "v7", "point": [13.4, 52.5],
             "value": "full"}},
 {"delete": {"table": "vans", "key": "v7", "point": [13.4, 52.5]}},
 {"put":    {"table": "vans", "key": "v7", "point": [9.9, 53.5],
             "value": "full"}}]
END
