"""A pop's `consumer` must be UTF-8 of at most 128 bytes, whatever the host is called."""

import os
import subprocess
import sys

import pytest


@pytest.mark.parametrize("host", ["機" * 38, os.fsdecode(b"b\xfcro")], ids=["114 bytes", "not UTF-8"])
def test_the_broker_can_accept_the_name_of_the_process(host):
    program = f"""
import socket
socket.gethostname = lambda: {host!a}
from lanemq._base.process_name import process_name
print(len(process_name().encode()))
"""
    assert int(subprocess.check_output([sys.executable, "-c", program], timeout=60)) <= 128
