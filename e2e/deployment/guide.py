"""The commands and files that a page of the guide shows."""

import re
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def blocks(page, heading, language):
    text = (ROOT / "docs/guide" / page).read_text()
    sections = [it for it in text.split("\n## ") if it.startswith(f"{heading}\n")]
    assert len(sections) == 1, f"{page} has no section {heading!r}"
    found = re.findall(rf"^```{language}\n(.*?)^```$", sections[0], re.M | re.S)
    assert found, f"{heading!r} in {page} has no {language} block"
    return found


def commands(page, heading):
    """Returns each command of a section, with the output that the page shows for it."""
    found = []
    for entry in re.split(r"^\$ ", "".join(blocks(page, heading, "console")), flags=re.M)[1:]:
        # A command continues on indented lines, and to the end of a here-document.
        pattern = r"[^\n]*<<END\n.*?^END\n|[^\n]*\n(?: [^\n]*\n)*"
        command = re.match(pattern, entry, re.M | re.S).group()
        found.append((command, entry.removeprefix(command)))
    return found
