import json
import pathlib

EXAMPLE = pathlib.Path(__file__).parents[3] / "etc/examples/couriers.py"
ORDERS = 60


def test_every_order_is_delivered_once_while_a_server_is_killed(cantle_cluster, db, spawn):
    assert len(EXAMPLE.read_text().splitlines()) < 150
    child = spawn(f"import runpy; sys.argv[1:] = ['{ORDERS}']; runpy.run_path({str(EXAMPLE)!r}, run_name='__main__')")
    lines = [child.stdout.readline() for _ in range(5)]
    assert all(lines), child.stderr.read()
    leader = json.loads(cantle_cluster.run("zkctl", "quorum", "show", "orders", "#1", "--json"))["leader"]
    cantle_cluster.kill(leader)
    assert child.poll() is None
    *deliveries, summary = lines + child.stdout.readlines()
    cantle_cluster.start(leader)
    assert (child.stderr.read(), child.wait()) == ("", 0)
    assert summary == f"{ORDERS} orders delivered; 6 couriers are free\n"
    stored = {(json.loads(record.value)["courier"], record.name) for record in db.scan("orders")}
    assert stored == {(line.split()[0], "delivered/" + line.split()[2]) for line in deliveries}
    assert len(stored) == ORDERS
    assert len({record.name for record in db.scan("free_couriers")}) == 6
