"""Writes of clients that close their side of the connection. It kills and restarts the cluster's only server.

A gateway cannot tell a half-close from a close, and a half-close lets the test read the replies.
"""
import os
import socket
import subprocess
import time
import unittest
from urllib.parse import urlsplit

from resp import Connection, encode

RESP, HTTP = os.environ["CANTLE_RESP"], urlsplit(os.environ["CANTLE_HTTP"])


def server(action):
    subprocess.run(["cantle-local", "--dir", os.environ["CLUSTER_DIR"], action, "p1"], check=True)


def http_request(method, path, body=""):
    head = f"{method} /v1/{path} HTTP/1.1\r\nHost: {HTTP.netloc}\r\nContent-Length: {len(body)}\r\n\r\n"
    return (head + body).encode()


def http_client():
    return socket.create_connection((HTTP.hostname, HTTP.port))


def resp_client():
    connection = Connection(RESP)
    connection.call("set", "warm", 1)
    return connection.socket


def replies_after_close(client):
    client.shutdown(socket.SHUT_WR)
    client.settimeout(60)
    with client, client.makefile("rb") as replies:
        return replies.read()


def send_and_close(client, request):
    client.sendall(request)
    return replies_after_close(client)


class ClosedConnections(unittest.TestCase):
    def test_a_sender_that_closes_at_once_has_each_write_applied_once(self):
        replies = send_and_close(resp_client(), encode(["incr", "once"]) * 2000)
        self.assertEqual(replies, b"".join(b":%d\r\n" % n for n in range(1, 2001)))
        replies = send_and_close(http_client(), http_request("POST", "tables/web/incr/once") * 20)
        self.assertEqual(replies.count(b"HTTP/1.1 200"), 20)
        self.assertIn(b'"value":20,', replies)

    def test_writes_are_not_retried_through_an_outage(self):
        pipelines = [[["set", "stale:1", 1]], [["set", "stale:2", 1], ["set", "stale:3", 1]],
                     [["mset", "stale:4", 1, "stale:5", 1]], [["hset", "stale:6", "field", 1]],
                     [["eval", "redis.call('incr', 'stale:7')", 0]], [["incr", "shared"]]]
        requests = [(resp_client(), b"".join(map(encode, commands))) for commands in pipelines]
        requests += [(http_client(), request) for request in (
            http_request("PUT", "tables/web/records/stale:put", "1"),
            http_request("POST", "tables/web/batch", '{"key":"stale:batch","value":"1"}'),
            http_request("POST", "txn", '{"put":{"table":"web","key":"stale:txn","value":"1"}}'))]
        hasty, patient = resp_client(), Connection(RESP)
        patient.call("ping")
        self.assertIn(b" 200 ", send_and_close(http_client(), http_request("PUT", "tables/web/records/warm", "1")))

        server("kill")
        try:
            for client, request in requests:
                client.sendall(request)
            time.sleep(0.2)  # the clients' timeout
            patient.socket.sendall(encode(["incr", "shared"]))
            replies = [replies_after_close(client) for client, _ in requests]
            replies.append(send_and_close(hasty, encode(["set", "stale:8", 1])))
        finally:
            server("start")
        for reply in replies:
            self.assertRegex(reply, rb"^(-TRYAGAIN|-OUTCOMEUNKNOWN|HTTP/1.1 50[34]) ")
        self.assertEqual(patient.read(), (":", b"1"))
        self.assertEqual(patient.call("keys", "stale:*"), ("*", []))
        self.assertNotIn(b"stale", subprocess.run(["partc", "scan", "web"], check=True, capture_output=True).stdout)

    def test_a_write_that_waits_behind_another_is_not_started_late(self):
        stale, patient = resp_client(), Connection(RESP)
        patient.call("set", "warm", 1)
        server("kill")
        try:
            patient.socket.sendall(encode(["incr", "busy"]))
            time.sleep(0.2)
            stale.sendall(encode(["mset", "busy", 5, "queued", "old"]))
            time.sleep(0.5)
            stale.shutdown(socket.SHUT_WR)
        finally:
            server("start")
        self.assertEqual(patient.read(), (":", b"1"))
        with stale, stale.makefile("rb") as replies:
            self.assertRegex(replies.read(), rb"^-TRYAGAIN ")
        self.assertEqual(patient.call("exists", "queued"), (":", b"0"))

    def test_a_close_behind_a_long_pipeline_is_noticed(self):
        client = resp_client()
        server("kill")
        try:
            client.settimeout(30)
            client.sendall(b"".join(encode(["set", f"long:{n}", "v" * 1000]) for n in range(3000)))
            time.sleep(0.5)
            replies = replies_after_close(client)
        finally:
            server("start")
        self.assertRegex(replies, rb"^(-TRYAGAIN|-OUTCOMEUNKNOWN) ")
        self.assertEqual(Connection(RESP).call("keys", "long:*"), ("*", []))

    def test_a_range_delete_does_not_start_after_its_client_has_gone(self):
        # The gateway has no map of this table yet.
        subprocess.run("zkctl table create unseen && partc put unseen k v", shell=True, check=True)
        client = http_client()
        server("kill")
        try:
            client.sendall(http_request("DELETE", "tables/unseen/records?prefix=k"))
            time.sleep(0.2)
            client.shutdown(socket.SHUT_WR)
        finally:
            server("start")
        with client, client.makefile("rb") as replies:
            self.assertNotIn(b" 200 ", replies.read())
        subprocess.run(["partc", "get", "unseen", "k", "--timeout", "60s"], check=True)


if __name__ == "__main__":
    unittest.main()
