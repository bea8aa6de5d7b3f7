import os
from urllib.parse import urlsplit

_database = urlsplit(os.environ["DATABASE_URL"])
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": _database.path[1:],
        "USER": _database.username,
        "HOST": _database.hostname,
        "PORT": _database.port,
    }
}
INSTALLED_APPS = ["shop"]
TASKS = {
    "default": {"BACKEND": "lanemq.django.Backend", "QUEUES": ["default", "mail"], "OPTIONS": {"database": "default"}}
}
