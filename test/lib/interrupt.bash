# Kills a command between its steps. Needs a cluster with --roles, whose audit log has each map change and fence.

# interrupt_after N COMMAND...: kills COMMAND soon after its Nth audited request, unless it ends first.
interrupt_after() {
  /usr/bin/python3 -B -c '
import os, subprocess, sys, time
with open(os.environ["CANTLE_AUDIT_LOG"], "rb", buffering=0) as log, open("interrupted.log", "w") as output:
    log.seek(0, os.SEEK_END)
    command, seen = subprocess.Popen(sys.argv[2:], stdout=output, stderr=output), b""
    while command.poll() is None and seen.count(b"arguments") < int(sys.argv[1]):
        time.sleep(0.001)
        seen += log.read()
    command.kill()
    status = command.wait()
    deadline = time.monotonic() + 60
    while seen.count(b"arguments") > sum(b"result" in line for line in seen.splitlines()):
        assert time.monotonic() < deadline, "the last request has no result"
        time.sleep(0.01)
        seen += log.read()
sys.exit(max(status, 0))' "$@"
}

is_incomplete() { zkctl table show "$1" --json | jq -e .options.restoring; }
