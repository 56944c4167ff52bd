"""Records a cluster's data, and brings it back.

The nodes keep running, so clients keep their connections, and no election has to be waited for.
Each part compares what is there with what it has recorded. A restore that has failed halfway can
therefore be repeated.
"""

from concurrent.futures import ThreadPoolExecutor

from underpin.testing._api import Api
from underpin.testing._reset.files import Files
from underpin.testing._reset.keys import Keys
from underpin.testing._reset.sql import Sql
from underpin.testing._reset.topics import Topics
from underpin.testing._reset.tree import Tree
from underpin.testing._s3 import S3


class Checkpoint:
    def __init__(self, api: Api, s3: S3) -> None:
        self._parts = (Sql(api), Keys(api), Tree(api), Files(s3))
        self._topics = Topics(api)

    def restore(self) -> None:
        with ThreadPoolExecutor(len(self._parts)) as pool:
            for restored in [pool.submit(part.restore) for part in self._parts]:
                restored.result()
        # Topics are last, because changes of tables and files can send messages.
        self._topics.restore()
