"""Django's own cache backend on database 1, which has a limit of 1 MiB.

    python django_cache.py ADDRESS
"""

import sys
import time

from django.conf import settings
from django.core.cache import cache

backend = "django.core.cache.backends.redis.RedisCache"
settings.configure(CACHES={"default": {"BACKEND": backend, "LOCATION": f"redis://{sys.argv[1]}/1"}})

assert cache.add("visits", 1) and not cache.add("visits", 5)
assert cache.get_or_set("user", {"name": "Ada"}) == {"name": "Ada"}
assert cache.touch("user", None) and cache.delete("user") and not cache.has_key("user")

pages = [{f"page:{batch}:{page}": "x" * 10_000 for page in range(10)} for batch in range(40)]
for batch in pages:
    cache.set_many(batch)
    cache.incr("visits")
    time.sleep(0.002)  # Access times are kept in milliseconds.
deadline = time.monotonic() + 60
while any(cache.has_key(name) for name in pages[0]):
    assert time.monotonic() < deadline, "the oldest pages are still there"
    time.sleep(0.1)
assert cache.get_many(pages[-1]) == pages[-1]
assert cache.get("visits") == 1 + len(pages)
cache.clear()
assert cache.get("visits") is None
