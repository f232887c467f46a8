"""The measurements of waits/run.sh. Arguments: SECONDS GATEWAY OTHER_GATEWAY PID..."""
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from resp import Connection, encode

SECONDS, GATEWAY, OTHER_GATEWAY, PIDS = float(sys.argv[1]), sys.argv[2], sys.argv[3], sys.argv[4:]
JOB = b"j" * 100


def report(*row):
    print(*row, sep="\t")


def cpu_us():
    threads = (path for pid in PIDS for path in Path("/proc", pid).glob("task/*/schedstat"))
    return sum(int(path.read_text().split()[0]) for path in threads) / 1000


def idle_cpu_us():
    time.sleep(3)
    before = cpu_us()
    time.sleep(SECONDS)
    return (cpu_us() - before) / SECONDS


def measure_idle():
    baseline = idle_cpu_us()
    waiters = [Connection(GATEWAY) for _ in range(300)]
    for n, waiter in enumerate(waiters):
        waiter.socket.sendall(encode(["BLPOP", f"idle:{n}", 0]))
    report("300 idle waiters, CPU us/s / target", idle_cpu_us() - baseline, 20000, "max", 1)
    assert b"blocked_clients:300" in Connection(GATEWAY).call("INFO", "clients")[1]


def measure_wakeups(name, push):
    waiter, times = Connection(GATEWAY), {Connection(OTHER_GATEWAY): [], Connection(GATEWAY): []}
    end = time.monotonic() + 2 * SECONDS
    while time.monotonic() < end:
        for pusher, samples in times.items():
            waiter.socket.sendall(encode(["BLPOP", "queue", 10]))
            time.sleep(random.uniform(0.01, 0.07))
            began = time.monotonic()
            pusher.pipeline(push)
            assert waiter.read()[1][1] == ("$", JOB)
            samples.append((time.monotonic() - began) * 1e6)
    remote, local = map(sorted, times.values())
    p50, p99 = len(local) // 2, len(local) * 99 // 100
    report(f"{name} wake-up p50, us, remote / local", remote[p50], local[p50])
    report(f"{name} wake-up p99, us, remote / local", remote[p99], local[p99])
    report(f"{name} wake-up p99, us, remote / target", remote[p99], 30000, "max", 1)


def work():
    worker, jobs = Connection(GATEWAY), 0
    while worker.call("BLPOP", "busy", 10)[1][1] == ("$", JOB):
        jobs += 1
    return jobs


def run_busy_queue(url, workers):
    producer, jobs, began, before = Connection(url), 0, time.monotonic(), cpu_us()
    with ThreadPoolExecutor(workers) as pool:
        counts = [pool.submit(work) for _ in range(workers)]
        while time.monotonic() < began + SECONDS:
            producer.call("RPUSH", "busy", JOB)
            jobs += 1
        producer.call("RPUSH", "busy", *["stop"] * workers)
        assert sum(count.result() for count in counts) == jobs
    return jobs / (time.monotonic() - began), (cpu_us() - before) / jobs


def main():
    measure_idle()
    push = ["RPUSH", "queue", JOB]
    measure_wakeups("RPUSH", [push])
    measure_wakeups("MULTI", [["MULTI"], ["MSET", "a", 1, "b", 2, "c", 3], push, ["EXEC"]])
    for workers in 1, 8:
        rates, costs = zip(run_busy_queue(OTHER_GATEWAY, workers), run_busy_queue(GATEWAY, workers))
        report(f"jobs/s, {workers} working, remote / local", *rates)
        report(f"CPU us/job, {workers} working, remote / local", *costs)


if __name__ == "__main__":
    main()
