"""Passes jobs through a list and through a consumer group, and checks that no accepted job is lost.

usage: jobs.py JOBS URL,URL...

Each argument after JOBS lists one gateway's addresses, one per site. The run ends when both queues have delivered JOBS
jobs and the file "stop" exists. The file "progress" has the number of jobs that the slower queue has delivered.
A job is never submitted twice, so a duplicate is the gateway's fault.
"""
import collections
import itertools
import os
import pathlib
import random
import sys
import threading
import time
import traceback

from resp import Connection, encode

JOBS, GATEWAYS = int(sys.argv[1]), [urls.split(",") for urls in sys.argv[2:]]
BATCH = 250
WORKERS = [f"worker{n}" for n in range(2 * len(GATEWAYS))]
FINISH = """for _, job in ipairs(ARGV) do
  if redis.call('lrem', KEYS[1], 1, job) == 1 then redis.call('rpush', KEYS[2], job) end
end"""
failures = collections.Counter()
stopping = threading.Event()


class Failure:
    """The reply to a command that failed. It is false, like an empty reply."""

    def __init__(self, code):
        self.refused = code in ("TRYAGAIN", "READONLY", "EXECABORT")
        failures[code] += 1

    def __bool__(self):
        return False


def decoded(reply):
    kind, content = reply
    if kind == "-":
        failure = Failure(content.split()[0].decode())
        assert failure.refused or content.startswith(b"OUTCOMEUNKNOWN"), content
        return failure
    if isinstance(content, list):
        return [decoded(item) for item in content]
    return int(content) if kind == ":" else content


class Client:
    """Tries the other site after a failure."""

    def __init__(self, number):
        self.urls, self.connection = itertools.cycle(GATEWAYS[number % len(GATEWAYS)]), None

    def pipeline(self, commands):
        replies = []
        try:
            self.connection = self.connection or Connection(next(self.urls))
            self.connection.socket.sendall(b"".join(map(encode, commands)))
            for _ in commands:
                replies.append(decoded(self.connection.read()))
        except (ConnectionError, EOFError):
            replies += [Failure("disconnected")] * (len(commands) - len(replies))
        if any(isinstance(reply, Failure) for reply in replies):
            self.connection = None
            time.sleep(0.2)
        return replies

    def call(self, *args):
        return self.pipeline([args])[0]

    def transaction(self, *commands):
        """Retries until it runs on the primary site; the write fails on a standby."""
        return wait_for(lambda: self.pipeline([["multi"], *commands, ["set", "primary", 1], ["exec"]])[-1],
                        lambda: f"a transaction keeps failing: {commands}")[:-1]


def wait_for(probe, describe):
    deadline = time.monotonic() + 120
    while not (result := probe()):
        assert time.monotonic() < deadline, describe()
        time.sleep(0.02)
    return result


def assert_none(jobs, problem):
    assert not jobs, f"{len(jobs)} jobs {problem}, such as {sorted(jobs)[:3]}"


def repeated(jobs):
    return [job for job, count in collections.Counter(jobs).items() if count > 1]


class Queue:
    def __init__(self):
        self.accepted, self.unknown, self.delivered = set(), set(), set()
        self.taken = []  # first deliveries; the others are recovered after a lost reply
        self.numbers = itertools.count()

    def produce(self, number, queues):
        """Submits bursts, so that the queue grows to many pages, and then empties and blocks the workers."""
        client = Client(number)
        while len(self.accepted) < JOBS or not os.path.exists("stop"):
            # The faster queue sends only a few jobs, which leaves the CPU to the other.
            ahead = len(self.accepted) > min(len(queue.accepted) for queue in queues) + JOBS // 16
            burst = set()
            for _ in range(random.randint(1, max(1, JOBS // 40 // BATCH))):
                jobs = [(b"%d" % next(self.numbers)).ljust(100, b".") for _ in range(5 if ahead else BATCH)]
                for job, reply in zip(jobs, client.pipeline([self.submission(job) for job in jobs])):
                    if reply:
                        burst.add(job)
                    elif not reply.refused:
                        self.unknown.add(job)
            self.accepted.update(burst)
            wait_for(lambda: burst <= self.delivered,
                     lambda: f"{self.name}: accepted but not delivered: {sorted(burst - self.delivered)[:3]}")

    def work(self, number):
        client = Client(number)
        while not stopping.is_set():
            self.consume(client, WORKERS[number])

    def verify(self, client):
        stored = list(self.history(client))
        assert_none(repeated(self.taken), "were handed out twice")
        assert_none(repeated(stored), "are stored twice")
        assert_none(self.accepted - set(stored), "were accepted and are lost")
        assert_none(self.delivered ^ set(stored), "are either not delivered or not stored")
        assert_none(self.delivered - self.accepted - self.unknown, "were refused but delivered")
        print(f"{self.name}: {len(self.accepted)} accepted, {len(self.delivered)} delivered, "
              f"{len(self.delivered) - len(self.taken)} of them recovered after a lost reply")


class ListQueue(Queue):
    """A job moves from the list "jobs" to a worker's list, and from there to "done"."""
    name = "list"

    def submission(self, job):
        return ["lpush", "jobs", job]

    def consume(self, client, worker):
        waiting, recovered = client.pipeline([["llen", "jobs"], ["lrange", worker, 0, -1]])
        move = ["blmove", "jobs", worker, "right", "right"]
        # Another worker may take the waiting jobs, and then each of the pipelined commands times out in turn.
        moves = [move + [0.5]] + [move + [0.002]] * min(BATCH, (waiting or 0) // 2)
        taken = [job for job in client.pipeline(moves) if job]
        self.taken.extend(taken)
        if jobs := (recovered or []) + taken:
            self.delivered.update(jobs)
            client.call("eval", FINISH, 2, worker, "done", *jobs)

    def unfinished(self, client):
        *lists, done = client.transaction(*[["lrange", key, 0, -1] for key in ["jobs", *WORKERS]],
                                          ["lrange", "done", -1000, -1])
        assert_none(repeated(itertools.chain(done, *lists)), "are in two lists")
        return sum(map(len, lists))

    def audit(self):
        client = Client(0)
        while not stopping.wait(1):
            self.unfinished(client)

    def history(self, client):
        start = 0
        while jobs := client.transaction(["lrange", "done", start, start + 9999])[0]:
            start += len(jobs)
            yield from jobs


class StreamQueue(Queue):
    name = "stream"

    def submission(self, job):
        return ["xadd", "stream", "*", "job", job]

    def consume(self, client, worker):
        claimed, read = client.pipeline([
            ["xautoclaim", "stream", "group", worker, 2000, 0, "count", BATCH],
            ["xreadgroup", "group", "group", worker, "count", BATCH, "block", 500, "streams", "stream", ">"]])
        taken = read[0][1] if read else []
        self.taken.extend(job for _, (_, job) in taken)
        if entries := (claimed[1] if claimed else []) + taken:
            self.delivered.update([job for _, (_, job) in entries])
            client.call("xack", "stream", "group", *[entry_id for entry_id, _ in entries])

    def unfinished(self, client):
        fields = client.transaction(["xinfo", "groups", "stream"])[0][0]
        group = dict(zip(fields[::2], fields[1::2]))
        return group[b"pending"] + group[b"lag"]

    def history(self, client):
        start = "-"
        while entries := client.transaction(["xrange", "stream", start, "+", "count", 10000])[0]:
            start = b"(" + entries[-1][0]
            yield from (job for _, (_, job) in entries)


def abort(failed):
    traceback.print_exception(failed.exc_value)
    os._exit(1)


def start_thread(function, *args):
    thread = threading.Thread(target=function, args=args, daemon=True)
    thread.start()
    return thread


def main():
    threading.excepthook = abort
    queues, client = [ListQueue(), StreamQueue()], Client(0)
    producers = [start_thread(queue.produce, n, queues) for queue in queues for n in range(len(GATEWAYS))]
    others = [start_thread(queue.work, n) for queue in queues for n in range(len(WORKERS))]
    others.append(start_thread(queues[0].audit))
    while any(thread.is_alive() for thread in producers):
        pathlib.Path("progress.new").write_text(str(min(len(queue.delivered) for queue in queues)))
        os.replace("progress.new", "progress")
        time.sleep(0.1)
    wait_for(lambda: not any(queue.unfinished(client) for queue in queues), lambda: "the queues do not drain")
    stopping.set()
    for thread in others:
        thread.join()
    for queue in queues:
        queue.verify(client)
    print("failures seen:", dict(failures))


if __name__ == "__main__":
    main()
