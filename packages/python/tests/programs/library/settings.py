"""A project with a model. Its database is PostgreSQL if DATABASE_URL is set."""

import os

if "DATABASE_URL" in os.environ:
    from shop.settings import DATABASES

else:
    DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
INSTALLED_APPS = ["library"]
TASKS = {
    "default": {"BACKEND": "lanemq.django.Backend", "QUEUES": [], "OPTIONS": {"database": "default"}},
    "direct": {"BACKEND": "lanemq.django.Backend", "QUEUES": []},
    "immediate": {"BACKEND": "django.tasks.backends.immediate.ImmediateBackend", "QUEUES": []},
}
