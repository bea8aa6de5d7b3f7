"""Adds the broker and the Node runtime to the wheel, and tags it with the platform of that runtime."""

import platform
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.config import BuilderConfig
from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class RuntimeHook(BuildHookInterface[BuilderConfig]):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        node = shutil.which("node")
        if node is None:
            raise RuntimeError("Building lanemq-server needs Node 26 or newer on the PATH. Its wheel does not.")
        if version == "editable":
            raise RuntimeError("lanemq-server has no editable install: install it without -e.")
        self.runtime = tempfile.TemporaryDirectory(prefix="lanemq-server-")
        script = Path(self.root, "../../scripts/standalone.mjs")
        glibc = subprocess.check_output([node, script, self.runtime.name], text=True).strip()
        build_data["force_include"][self.runtime.name] = "lanemq_server/runtime"
        build_data["tag"] = f"py3-none-manylinux_{glibc.replace('.', '_')}_{platform.machine()}"
        build_data["pure_python"] = False

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self.runtime.cleanup()
