"""Unmodified Python clients against the gateway in $CANTLE_RESP."""
import os
import unittest
from concurrent.futures import ThreadPoolExecutor

import django.conf
import redis

URL = os.environ["CANTLE_RESP"]


def in_threads(work, count=4):
    with ThreadPoolExecutor(count) as pool:
        for future in [pool.submit(work) for _ in range(count)]:
            future.result()


class RedisPy(unittest.TestCase):
    def setUp(self):
        self.r = redis.Redis.from_url(URL, client_name="test", decode_responses=True)
        self.r.flushdb()

    def test_handshake(self):
        self.assertEqual(self.r.info()["redis_mode"], "standalone")
        self.assertEqual(self.r.client_getname(), "test")
        self.assertEqual(self.r.command()["mset"]["step_count"], 2)

    def test_pipeline_keeps_its_order(self):
        pipe = self.r.pipeline(transaction=False)
        for n in range(1200):
            pipe.set(f"k{n}", n).incr("count").get(f"k{n}")
        self.assertEqual(pipe.execute(), [x for n in range(1200) for x in (True, n + 1, str(n))])

    def test_scan_returns_each_key_once(self):
        # The last two keys have the same hash.
        keys = [f"k{n}" for n in range(60)] + ["c100368", "c119089"]
        self.r.mset(dict.fromkeys(keys, 1))
        for count in (1, 7, 1000):
            self.assertEqual(sorted(self.r.scan_iter(count=count)), sorted(keys))

    def test_transaction_retries_on_conflict(self):
        def move_one(pipe):
            a, b = map(int, pipe.mget("a", "b"))
            pipe.multi()
            pipe.set("a", a - 1).set("b", b + 1)

        self.r.mset({"a": 100, "b": 0})
        in_threads(lambda: [self.r.transaction(move_one, "a", "b") for _ in range(5)])
        self.assertEqual(self.r.mget("a", "b"), ["80", "20"])

    def test_watch_sees_another_connection(self):
        with self.r.pipeline() as pipe:
            pipe.watch("k")
            self.r.set("k", "theirs")
            pipe.multi()
            self.assertRaises(redis.WatchError, pipe.set("k", "ours").execute)
        self.assertEqual(self.r.get("k"), "theirs")

    def test_lock(self):
        def add():
            for _ in range(3):
                with self.r.lock("lock", timeout=3600, sleep=0.01) as lock:
                    self.r.set("n", int(self.r.get("n") or 0) + 1)
                    lock.extend(3600)
                    self.assertGreater(self.r.ttl("lock"), 3600)

        in_threads(add)
        self.assertEqual(self.r.mget("n", "lock"), ["12", None])

    def test_concurrent_pops_return_each_member_once(self):
        members = [str(n) for n in range(40)]
        self.r.sadd("set", *members)
        self.assertLessEqual(set(self.r.srandmember("set", -100)), set(members))
        popped = []
        in_threads(lambda: popped.extend([self.r.spop("set") for _ in range(4)] + self.r.spop("set", 6)))
        self.assertEqual(sorted(popped), sorted(members))


class Django(unittest.TestCase):
    def test_cache(self):
        django.conf.settings.configure(
            CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": URL, "TIMEOUT": 3600}})
        from django.core.cache import cache

        cache.set_many({"user:1": {"name": "x"}, "user:2": [1, 2], "hits": 0})
        self.assertEqual(cache.get_many(["user:2", "none"]), {"user:2": [1, 2]})
        self.assertFalse(cache.add("hits", 5))
        in_threads(lambda: [cache.incr("hits") for _ in range(5)])
        self.assertEqual(cache.get("hits"), 20)
        self.assertRaises(ValueError, cache.incr, "none")
        self.assertGreater(cache.ttl("hits"), 0)
        self.assertTrue(cache.persist("hits"))
        self.assertIsNone(cache.ttl("hits"))
        with cache.lock("job"):
            self.assertFalse(cache.lock("job").acquire(blocking=False))
        self.assertEqual(cache.delete_pattern("user:*"), 2)
        self.assertEqual(cache.keys("*"), ["hits"])
        cache.clear()
        self.assertIsNone(cache.get("hits"))


if __name__ == "__main__":
    unittest.main()
