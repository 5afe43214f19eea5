"""The Celery application of test_celery.py. Each task records its runs in a file in the working directory."""

import os
import pathlib
import sys
import time
import urllib.parse

import celery


def refuse_other_hosts(event, arguments):
    """Without a host in the broker's URL, kombu would silently use Amazon's."""
    if event == "socket.getaddrinfo" and arguments[0] != "127.0.0.1":
        raise RuntimeError(f"the test must not contact {arguments[0]}")


sys.addaudithook(refuse_other_hosts)

host = urllib.parse.urlsplit(os.environ["AWS_ENDPOINT_URL"]).netloc
broker = f"sqs://{os.environ['AWS_ACCESS_KEY_ID']}:{os.environ['AWS_SECRET_ACCESS_KEY']}@{host}"
app = celery.Celery("celery_app", broker=broker)
app.conf.update(
    broker_transport_options={"is_secure": False, "region": os.environ["AWS_REGION"],
                              "visibility_timeout": 600, "polling_interval": 0.1},
    task_acks_late=True,
    worker_enable_remote_control=False,
)


def record(name, value):
    with open(f"{name}.results", "a") as file:
        file.write(f"{value}\n")


@app.task
def square(name, number):
    record(name, number * number)


@app.task(bind=True)
def fail_twice(self, name):
    record(name, self.request.retries)
    if self.request.retries < 2:
        raise self.retry(countdown=0.1)


@app.task
def hang_once(name):
    is_first = not pathlib.Path(f"{name}.results").exists()
    record(name, "hung" if is_first else "done")
    if is_first:
        time.sleep(600)
