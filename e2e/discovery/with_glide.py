"""valkey-glide as the user shop. It prints a line for each write that it has read back.

    python with_glide.py standalone|cluster

The environment is that of with_redis_py.py.
"""

import asyncio
import itertools
import os
import sys

import glide

addresses = [address.split(":") for address in os.environ["UNDERPIN_NODES"].split(",")]
options = {
    "addresses": [glide.NodeAddress(host, int(port)) for host, port in addresses],
    "credentials": glide.ServerCredentials("secret", "shop"),
    "read_from": glide.ReadFrom.PREFER_REPLICA,
    "request_timeout": 2000,
}


async def main():
    if sys.argv[1] == "cluster":
        client = await glide.GlideClusterClient.create(
            glide.GlideClusterClientConfiguration(**options)
        )
    else:
        client = await glide.GlideClient.create(glide.GlideClientConfiguration(**options))
    for number in itertools.count():
        try:
            await client.set("shop:glide", str(number))
            assert int(await client.get("shop:glide")) >= number
            print("done", flush=True)
        except glide.GlideError as error:
            print(repr(error), file=sys.stderr, flush=True)
        await asyncio.sleep(0.01)


asyncio.run(main())
