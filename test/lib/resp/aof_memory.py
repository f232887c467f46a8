"""Imports small append-only files that expand far beyond the memory limit, and checks the peak memory."""
import os
import subprocess

LIMIT_MIB = 100
STRING = ["set", "a", "x" * 1000000]
SET = ["sadd", "a", *(f"{i:01000}" for i in range(1000))]
CASES = {
    "copy": [STRING, *(["copy", "a", i] for i in range(400))],
    "copy of a set": [SET, *(["copy", "a", i] for i in range(400))],
    "sunionstore": [SET, *(["sunionstore", i, "a"] for i in range(400))],
    "zunionstore": [SET, *(["zunionstore", i, 1, "a"] for i in range(400))],
    "sort": [SET, *(["sort", "a", "alpha", "store", i] for i in range(400))],
    "setrange": [["setrange", i, 30000, "x"] for i in range(13000)],  # longer strings are sparse
    "one bitop": [["setrange", "a", 400000000, "x"], ["bitop", "not", "b", "a"]],
    "one script": [STRING, ["eval", "for i = 1, 400 do redis.call('copy', 'a', i) end", 0]],
}


def stops_in_time(name, commands):
    with open("input.aof", "w", newline="") as file:
        for command in commands:
            file.write(f"*{len(command)}\r\n" + "".join(f"${len(arg)}\r\n{arg}\r\n" for arg in map(str, command)))
    process = subprocess.Popen(["prlimit", f"--rss={LIMIT_MIB << 20}", "respgate", "import", "--dry-run", "input.aof"],
                               stderr=subprocess.PIPE, text=True)
    errors = process.stderr.read()
    _, status, usage = os.wait4(process.pid, 0)
    peak_mib = usage.ru_maxrss >> 10
    print(f"{name}: {peak_mib} MiB: {errors.strip()}")
    return status != 0 and f"more than {LIMIT_MIB} MiB" in errors and peak_mib < LIMIT_MIB * 1.2


failed = [name for name, commands in CASES.items() if not stops_in_time(name, commands)]
assert not failed, failed
