"""A pytest plugin that skips the tests whose names are in the JSON array of --left-out."""

import json

import pytest


def pytest_addoption(parser):
    parser.addoption("--left-out", type=json.loads, default=[])


def pytest_runtest_setup(item):
    if item.name in item.config.getoption("--left-out"):
        pytest.skip("it depends on a private detail")
