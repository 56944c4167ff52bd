"""Puts the binary that UNDERPIN_WHEEL_BINARY names into the wheel, for `cargo xtask package`.

Without that variable, the wheel has only the Python code, and is valid on every platform.
"""

import os
import platform
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class BinaryHook(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        if binary := os.environ.get("UNDERPIN_WHEEL_BINARY"):
            # The binary is static, so it runs with any C library.
            machine = platform.machine()
            build_data["tag"] = f"py3-none-manylinux_2_17_{machine}.musllinux_1_1_{machine}"
            build_data["pure_python"] = False
            build_data["shared_scripts"] = {binary: "underpin"}
            licenses = os.environ["UNDERPIN_WHEEL_LICENSES"]
            build_data["extra_metadata"] = {licenses: os.path.basename(licenses)}
