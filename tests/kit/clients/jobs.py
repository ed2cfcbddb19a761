"""A Celery application with its default options. See `tests.kit.traffic.workers` for its input and output."""

import itertools
import json
import ssl
import sys
import time
from pathlib import Path

from celery import Celery
from kombu.transport.redis import QoS

given = json.load(sys.stdin)
app = Celery("jobs")
urls = given["client_urls"]
tls = {"ssl_ca_certs": given["ca"], "ssl_cert_reqs": ssl.CERT_REQUIRED} if given["tls"] else {}
if given["client"] == "sentinel":
    urls = [f"sentinel://{url.partition('://')[2]}" for url in urls]
    login = {"username": given["user"], "password": given["password"], "ssl": given["tls"], **tls}
    app.conf.broker_transport_options = {"master_name": given["primary_name"], "sentinel_kwargs": login}
elif sys.argv[2] == "send":
    urls = urls[:1]  # its only retry would go to the next proxy, which may not have moved yet
app.conf.update(broker_url=";".join(urls), broker_use_ssl=tls, task_default_queue=given["queue"])


def note(name, text):
    with Path(name).open("a") as file:
        file.write(f"{text}\n")


@app.task(name="job")
def job(number):
    note("done", number)


def store_when_released(qos, message, tag, store=QoS.append):
    """While the file `hold` exists, the worker waits between its pop of a job and the command that stores it again.

    While `slow` exists, that takes all of its time.
    """
    if Path("slow").exists():
        time.sleep(0.25)
    if Path("hold").exists():
        note("held", message.headers["argsrepr"].strip("(,)"))
    while Path("hold").exists():
        time.sleep(0.02)
    store(qos, message, tag)


if sys.argv[2] == "work":
    QoS.append = store_when_released
    app.worker_main(["worker", "--concurrency=1", f"--hostname={given['queue']}"])
else:
    for number in itertools.count():
        job.delay(number)
        note("sent", number)
        time.sleep(0.2)
