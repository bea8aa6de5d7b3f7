"""Clocks, errors, threads and event loops."""
