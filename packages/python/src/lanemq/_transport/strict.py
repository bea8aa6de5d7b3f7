"""Asks for LaneMQ's own rules, also from a broker with `--compat queen`."""

STRICT_HEADERS = {"prefer": "handling=strict"}


def is_always_strict(path: str) -> bool:
    """On pops and `configure` the preference has an effect in every mode, so those calls choose for themselves."""
    return path.startswith("/api/v1/") and not path.startswith(("/api/v1/pop", "/api/v1/configure"))
