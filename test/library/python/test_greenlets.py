"""Under gevent, a wait lets other greenlets run."""
import pytest

PREAMBLES = {"patched": "from gevent import monkey; monkey.patch_all()", "unpatched": "pass"}


@pytest.fixture(params=PREAMBLES)
def green(request, spawn, key):
    """Runs a program that uses gevent, and returns its output."""
    def run(source):
        child = spawn(f"""
        {PREAMBLES[request.param]}
        import gevent
        db, KEY = cantle.Client(timeout=60), {key!r}
        {source}""")
        output, errors = child.communicate(timeout=60)
        assert (errors, child.returncode) == ("", 0)
        return output
    return run


def test_greenlets_take_a_lock_in_turn(green):
    assert green("""
        def work():
            with db.lock("plain", KEY, wait=20):
                print("in", end=" ")
                gevent.sleep(0.05)
                print("out", end=" ")
        gevent.spawn(work)
        work()
        print(gevent.wait(timeout=20))
        """) == "in out in out True\n"


def test_a_watch_sees_the_writes_of_other_greenlets_and_can_time_out(green):
    assert green("""
        watch = db.watch("plain", prefix=KEY)
        with gevent.Timeout(0.05, False):
            next(watch)
        print(watch.poll(0.05))
        writers = [gevent.spawn(db.put, "plain", KEY + str(n), "v") for n in range(500)]
        print(len({next(watch).key for _ in writers}), len({writer.get() for writer in writers}) > 1)
        """) == "[]\n500 True\n"


def test_a_child_cancels_its_copy_of_a_waiting_greenlet(green):
    assert green("""
        def follow(watch):
            try:
                return next(watch).text
            except cantle.Cancelled:
                return "cancelled"
        follower = gevent.spawn(follow, db.watch("plain", prefix=KEY))
        gevent.sleep(0.01)
        if (pid := gevent.fork()) == 0:
            db.put("plain", KEY, "from the child")
            print(follower.get(timeout=20))
            sys.exit()
        os.waitpid(pid, 0)
        print(follower.get(timeout=20))
        """) == "cancelled\nfrom the child\n"
