"""The cases of retry-cases.json, which the TypeScript SDK passes too."""

import json
from pathlib import Path

import pytest

from lanemq import LaneError
from lanemq._transport.responses import is_foreign, retry_after
from lanemq._transport.retry import Backoff, Failure, Policy, Step, next_step

CASES = json.loads((Path(__file__).parents[3] / "tests/client/retry-cases.json").read_text())


def backoff(row):
    return Backoff(row["firstMs"] / 1000, row["capMs"] / 1000, row["triesMin"], row["triesMax"], row["forMs"] / 1000)


@pytest.mark.parametrize("name", CASES["calls"])
def test_rules(name):
    given, step = CASES["policy"], Step()
    limits = given["leaderlessCapMs"] / 1000, given["refusedForMs"] / 1000
    policy = Policy(backoff(given["outage"]), backoff(given["throttle"]), *limits)
    for attempt in CASES["calls"][name]:
        row = CASES["defaults"] | attempt
        error = LaneError("", row["code"], row["status"])
        error.retry_after = row["retryAfterSeconds"]
        by_name = {key.lower(): value for key, value in row.items()} | {"error": error, "at": row["atMs"] / 1000}
        failure = Failure(*(by_name[field.replace("_", "")] for field in Failure._fields))
        step = next_step(policy, step, failure, row["jitter"])
        expected = (row["action"], row["pauseMs"], row["isAddressDown"])
        assert (step.action, round(step.pause * 1000), step.is_address_down) == expected, attempt


def test_retry_after_holds_seconds_or_a_date():
    assert {text: retry_after(text, 0) for text in CASES["retryAfterAtEpoch"]} == CASES["retryAfterAtEpoch"]


def test_a_proxys_response_is_told_from_a_brokers():
    for sender, rows in CASES["responses"].items():
        for path, status, body in rows:
            assert is_foreign(path, status, body) == (sender == "proxy"), (path, status, body)
