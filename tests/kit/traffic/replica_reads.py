"""An application that asks the Sentinels for a replica with each request, while one replica waits for its first sync."""

from tests.kit.waiting import wait_for


def read_during_first_sync(empty, sentinels, application, key):
    """The values that 30 new connections of redis-py's `application` get. A failed read raises its error.

    Until they have read its INFO, the `sentinels` list the `empty` replica. So it begins only then.
    """
    run_id = empty.info("server")["run_id"]
    wait_for(lambda: all(run_id in str(one.execute_command("SENTINEL INFO-CACHE", "cache")) for one in sentinels))
    values = set()
    for _ in range(30):
        with application.slave_for("cache") as replica:
            values.add(replica.get(key))
    assert empty.info("replication")["master_link_status"] == "down", "the sync has ended too early"
    return values
