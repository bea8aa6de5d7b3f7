"""Asks for LaneMQ's own rules, also from a broker with `--compat queen`."""

STRICT_HEADERS = {"prefer": "handling=strict"}
