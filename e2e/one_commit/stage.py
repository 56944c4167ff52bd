"""One consumer of the pipeline: from the topic `orders` through `shop.totals` to `copies`.

Run as: stage.py KAFKA MYSQL_PORT...
"""

import random
import sys
import time

import pymysql
from confluent_kafka import OFFSET_BEGINNING, Consumer

ROW = "group_id = 'stage' AND topic = 'orders' AND partition_id = %s"
ADVANCE = f"UPDATE underpin_groups.offsets SET next_offset = %s WHERE {ROW} AND next_offset <= %s"
connection = None


def transact(work):
    """Repeats a transaction until it is known to have ended. `work` must be safe to repeat."""
    global connection
    while True:
        try:
            port = int(random.choice(sys.argv[2:]))
            connection = connection or pymysql.connect(host="127.0.0.1", port=port, user="default")
            with connection.cursor() as cursor:
                result = work(cursor)
            connection.commit()
            return result
        except (pymysql.OperationalError, pymysql.InterfaceError, pymysql.InternalError):
            connection = None
            time.sleep(0.1)


def seek_to_rows(consumer, partitions):
    for it in partitions:

        def read(cursor, index=it.partition):
            cursor.execute(f"SELECT next_offset FROM underpin_groups.offsets WHERE {ROW}", [index])
            return cursor.fetchone()[0]

        it.offset = transact(read) or OFFSET_BEGINNING
    consumer.assign(partitions)


def handle(cursor, message):
    if cursor.execute(ADVANCE, [message.offset() + 1, message.partition(), message.offset()]):
        key, value = message.key(), message.value()
        cursor.execute("UPDATE shop.totals SET n = n + 1 WHERE k = %s", [int(key)])
        send = "INSERT INTO underpin_topics.copies (_key, _value) VALUES (%s, %s)"
        cursor.execute(send, [key, value])


def main():
    settings = {"bootstrap.servers": sys.argv[1], "group.id": "stage", "enable.auto.commit": False}
    timeouts = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 300, "log_level": 0}
    consumer = Consumer(settings | timeouts)
    consumer.subscribe(["orders"], on_assign=seek_to_rows)
    while True:
        # A consumer that is paused still has these when its partitions have moved.
        for message in consumer.consume(50, 0.1):
            if not message.error():
                transact(lambda cursor, message=message: handle(cursor, message))


if __name__ == "__main__":
    main()
