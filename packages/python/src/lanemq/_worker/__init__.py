"""The worker, its child processes and its health server."""
