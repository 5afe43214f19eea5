"""The settings, model and tasks of test_django.py, and their manage.py.

PGHOST is the directory of PostgreSQL's socket, and also holds the queues.
"""

import os
import sys

import django
from django.conf import settings
from django.core.management import execute_from_command_line
from django.db import connection, models
from django.tasks import task


def tasks_setting(**options):
    return {"default": {"BACKEND": "peerq_tasks.PeerqBackend", "QUEUES": ["default", "mail"],
                        "OPTIONS": options}}


if not settings.configured:  # A worker runs this file, and then imports it for the tasks.
    settings.configure(
        INSTALLED_APPS=["peerq_tasks"],
        DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "test",
                               "HOST": os.environ["PGHOST"],
                               "CONN_MAX_AGE": int(os.environ.get("CONN_MAX_AGE", 0))}},
        TASKS=tasks_setting(DIRECTORY=os.environ["PGHOST"] + "/data",
                            QUEUE_OPTIONS={"max_receives": 100, "retry_base": 0.1, "retry_cap": 0.5}))
    django.setup()
if __name__ == "__main__":
    sys.exit(execute_from_command_line())

calls = []


class Order(models.Model):
    number = models.IntegerField()

    class Meta:
        app_label = "peerq_tasks"


@task
def note(*args, **kwargs):
    calls.append((*args, kwargs) if kwargs else args[0])
    return False  # From a handler of peerq, this would mean a failure.


@task(takes_context=True)
def fail(context, times, by_exit=False):
    calls.append(context.attempt)
    if context.attempt <= times:
        raise SystemExit(0) if by_exit else KeyError("tea")


@task(takes_context=True)
def store(context, number, hangs_once=False):
    if hangs_once and context.attempt == 1:
        connection.cursor().execute("SELECT pg_sleep(600)")
    Order.objects.create(number=number)


@task
async def store_async(number):
    await Order.objects.acreate(number=number)
