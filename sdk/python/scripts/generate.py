"""Regenerates the package's generated files.

    python scripts/generate.py blocking    derives underpin.blocking from underpin.aio
    python scripts/generate.py messages    compiles the .proto file

Compile the messages with grpcio-tools 1.66. Generated code needs a protobuf runtime at least as
new as its compiler, and the package supports protobuf from 5.27 on.
"""

import re
import subprocess
import sys
from pathlib import Path

PROJECT = Path(__file__).resolve().parent.parent
SOURCES = PROJECT / "src"

WITHOUT_ASYNC = [
    (r"\(await (.*)\)\.(\w+)", r"\1.\2"),
    (r"\b(async|await) ", ""),
    (r"__a(enter|exit|iter|next)__", r"__\1__"),
    (r"Awaitable\[(\w+)\]", r"\1"),
    (r"Awaitable, ", ""),
    (r"Async(Iterator|Iteration)", r"\1"),
    (r"underpin\.aio", "underpin.blocking"),
]


def blocking_modules() -> dict[Path, str]:
    """Returns the text that each generated module of the blocking client should have."""
    modules = {}
    for source in sorted((SOURCES / "underpin/aio").glob("*.py")):
        if source.name in ("__init__.py", "_io.py"):
            continue
        text = source.read_text()
        for pattern, replacement in WITHOUT_ASYNC:
            text = re.sub(pattern, replacement, text)
        target = SOURCES / "underpin/blocking" / source.name
        text = f"# Generated from aio/{source.name} by scripts/generate.py. Do not edit.\n{text}"
        text = ruff(["check", "--select", "I", "--fix"], target, text)
        modules[target] = ruff(["format"], target, text)
    return modules


def ruff(command: list[str], path: Path, text: str) -> str:
    words = [sys.executable, "-m", "ruff", *command, "--quiet", "--stdin-filename", str(path)]
    return subprocess.check_output(words, input=text, text=True, cwd=PROJECT)


def compile_messages() -> None:
    outputs = [f"--python_out={SOURCES}", f"--pyi_out={SOURCES}"]
    protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", *outputs]
    subprocess.run([*protoc, "underpin/v1/underpin.proto"], cwd=PROJECT / "../../api", check=True)


if __name__ == "__main__":
    match sys.argv[1:]:
        case ["blocking"]:
            for path, module in blocking_modules().items():
                path.write_text(module)
        case ["messages"]:
            compile_messages()
        case _:
            sys.exit(__doc__)
