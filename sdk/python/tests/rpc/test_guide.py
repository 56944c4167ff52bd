"""Runs the Python examples of the guide."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[4]


@pytest.mark.parametrize("page", ["python.md", "rpc.md"])
def test_the_examples_run(page, endpoints, tmp_path):
    text = (ROOT / "docs/guide" / page).read_text()
    program = "\n".join(re.findall(r"```python\n(.*?)```", text, re.DOTALL))
    nodes = endpoints.split(",")
    program = re.sub(r"127\.0\.0\.1:808(\d)", lambda port: nodes[int(port[1]) - 1], program)
    program = program.replace("9190", os.environ["UNDERPIN_THRIFT"].split(",")[0].split(":")[1])
    # A busy machine must not turn the examples' short times into failures.
    program = re.sub(r"\b(timeout|lease|lease_ms|wait|ttl)=(\d[\d_]*)", r"\1=\2*20", program)
    for idl in ("underpin/v1/underpin.proto", "underpin.thrift"):
        shutil.copy(ROOT / "api" / idl, tmp_path)
    protoc = ["-m", "grpc_tools.protoc", "-I.", "--python_out=.", "--grpc_python_out=."]
    for words in ([*protoc, "underpin.proto"], ["-c", program]):
        subprocess.run([sys.executable, *words], cwd=tmp_path, check=True)
