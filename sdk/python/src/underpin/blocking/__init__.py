"""The blocking client. `scripts/generate.py` derives it from `underpin.aio`, except `_io.py`."""
