"""python_client.py cantle|redis|etcd ADDRESS get|put THREADS SECONDS: prints the requests per second."""
import os
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor

KEYS = [f"k{number:015}" for number in range(1000)]


def connect(library, address):
    """Returns functions that get a value and put one."""
    if library == "cantle":
        import cantle
        db = cantle.Client(address)
        return lambda key: db.get("native", key).value, lambda key, value: db.put("native", key, value)
    if library == "redis":
        import redis
        db = redis.Redis.from_url(address)
        return db.get, db.set
    import etcd3
    db = etcd3.client(*address.removeprefix("http://").split(":"))
    return lambda key: db.get(key)[0], db.put


def main(library, address, test, threads, seconds):
    get, put = connect(library, address)

    def put_random(key):
        put(key, os.urandom(100))

    def get_checked(key):
        assert len(get(key)) == 100

    def work(seed):
        request, rng, count = put_random if test == "put" else get_checked, random.Random(seed), 0
        while time.monotonic() < began + float(seconds):
            request(rng.choice(KEYS))
            count += 1
        return count

    with ThreadPoolExecutor(int(threads)) as pool:
        list(pool.map(put_random, KEYS))  # also warms up the connections
        began = time.monotonic()
        print(sum(pool.map(work, range(int(threads)))) / (time.monotonic() - began))


main(*sys.argv[1:])
