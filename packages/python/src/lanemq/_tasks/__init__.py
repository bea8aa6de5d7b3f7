"""How an application declares tasks, enqueues jobs and follows them."""
