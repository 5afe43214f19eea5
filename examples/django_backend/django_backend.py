"""A Django project in one file that runs its tasks on peerq_tasks. It needs Django 6."""
# mypy: allow-untyped-decorators

import contextlib
import tempfile

import django
from django.conf import settings
from django.core.management import call_command
from django.db import transaction
from django.tasks import TaskContext, task

directory = tempfile.TemporaryDirectory()
settings.configure(
    INSTALLED_APPS=["peerq_tasks"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{directory.name}/shop.sqlite"}},
    TASKS={"default": {"BACKEND": "peerq_tasks.PeerqBackend",
                       "OPTIONS": {"DIRECTORY": f"{directory.name}/tasks.peerq"}}})
django.setup()


@task(takes_context=True)
def ship(context: TaskContext, item: str) -> None:
    print(f"shipped {item} at attempt {context.attempt}")


def main() -> None:
    with transaction.atomic():
        ship.enqueue("apples")
    with contextlib.suppress(LookupError), transaction.atomic():
        ship.enqueue("plums")
        raise LookupError("out of stock")  # The rollback also drops the task.
    ship.using(priority=50).enqueue("ice")

    call_command("peerq_worker", idle_timeout=0)  # A real project runs `python manage.py peerq_worker`.


if __name__ == "__main__":
    with directory:
        main()
