"""Bad input and limits. $RESP_URL is a gateway with --max-connections 8 and --max-buffer-mib 16."""
import os
import socket
import time
import unittest

from resp import Connection, encode

MIB = 1 << 20
OK = ("+", b"OK")


class Limits(unittest.TestCase):
    c = Connection(os.environ["RESP_URL"])

    def connect(self):
        connection = Connection(os.environ["RESP_URL"])
        self.addCleanup(connection.socket.close)
        self.addCleanup(connection.input.close)
        return connection

    def wait_until_alone(self):
        deadline = time.monotonic() + 120
        while b"connected_clients:1\r" not in self.c.call("info")[1]:
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.05)

    def setUp(self):
        self.wait_until_alone()

    def assert_error(self, reply, text):
        self.assertEqual(reply[0], "-")
        self.assertIn(text, reply[1])

    def test_only_the_command_over_a_limit_fails(self):
        replies = self.c.pipeline([
            ["set", "a", 1], ["mset", "a", 2, "k" * 65537, 1], ["incr", "a"], ["eval", "while true do end", 0],
            ["ttl", "a"]])
        self.assertEqual([replies[i] for i in (0, 2, 4)], [OK, (":", b"2"), (":", b"-1")])
        errors = {1: b"key has 65537", 3: b" ran "}
        for i, text in errors.items():
            self.assert_error(replies[i], text)

    def test_a_transaction_over_a_limit_writes_nothing(self):
        for bad in (["set", "k" * 65537, 1], ["hello", 3]):
            replies = self.c.pipeline([["multi"], ["set", "never", 1], bad, ["exec"], ["exists", "never"]])
            self.assertEqual((replies[3][0], replies[4]), ("-", (":", b"0")))

    def test_exec_does_not_commit_after_a_failed_watch(self):
        replies = self.c.pipeline([["watch", *range(1001)], ["multi"], ["set", "never", 1], ["exec"]])
        self.assert_error(replies[3], b"EXECABORT")

    def test_a_protocol_error_ends_the_connection_after_earlier_replies(self):
        for bad in (b"*1\r\n*1\r\n", b"*1\r\n$99999999\r\n", b"POST / HTTP/1.1\r\n", b"x" * 70000):
            c = self.connect()
            c.socket.sendall(b"set inline 'a b'\r\nget inline\n" + bad + b"del inline\r\n")
            self.assertEqual([c.read(), c.read()], [OK, ("$", b"a b")])
            self.assert_error(c.read(), b"Protocol error")
            self.assertRaises(EOFError, c.read)
        self.assertEqual(self.c.call("exists", "inline"), (":", b"1"))

    def test_a_client_that_closes_its_sending_side_gets_every_reply(self):
        c = self.connect()
        c.socket.sendall(b"incr half\r\n" * 3000)
        c.socket.shutdown(socket.SHUT_WR)
        self.assertEqual(c.input.read(), b"".join(b":%d\r\n" % n for n in range(1, 3001)))

    def test_connection_limit(self):
        for _ in range(7):
            self.assertEqual(self.connect().call("ping"), ("+", b"PONG"))
        self.assert_error(self.connect().call("ping"), b"max number of clients reached")

    def test_a_long_pipeline_of_large_replies_is_delivered(self):
        self.c.call("set", "page", "x" * (MIB // 4))
        self.assertEqual({len(reply[1]) for reply in self.c.pipeline([["get", "page"]] * 300)}, {MIB // 4})

    def test_a_client_that_does_not_read_is_closed_at_the_buffer_limit(self):
        self.c.call("set", "large", "x" * MIB)
        stalled = self.connect()
        stalled.call("ping")
        stalled.socket.sendall(encode(["mget"] + ["large"] * 60))
        self.wait_until_alone()


if __name__ == "__main__":
    unittest.main()
