"""Places three orders, each with a message, and bills each once: orders.py MYSQL KAFKA"""

import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from sqlalchemy import MetaData, String, Table, create_engine, insert, select, update
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, mapped_column


class Base(DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders"
    id: Mapped[int] = mapped_column(primary_key=True)
    item: Mapped[str] = mapped_column(String(80))
    bills: Mapped[int] = mapped_column(default=0)


engine = create_engine(f"mysql+pymysql://{sys.argv[1]}/shop")
Base.metadata.create_all(engine)
topic = Table("orders", MetaData(), schema="underpin_topics", autoload_with=engine)
offsets = Table("offsets", MetaData(), schema="underpin_groups", autoload_with=engine)
billing = (offsets.c.group_id == "billing") & (offsets.c.topic == "orders")

for item in ["tea", "milk", "bread"]:
    with Session(engine) as session, session.begin():  # One COMMIT for the row and its message.
        session.add(order := Order(item=item))
        session.flush()
        session.execute(insert(topic).values(_key=b"%d" % order.id, _value=item.encode()))


def seek_to_rows(consumer: Consumer, partitions: list[TopicPartition]) -> None:
    with engine.begin() as db:
        for it in partitions:
            first = insert(offsets).values(("billing", "orders", it.partition, 0))
            db.execute(first.prefix_with("IGNORE"))
            row = billing & (offsets.c.partition_id == it.partition)
            it.offset = db.scalar(select(offsets.c.next_offset).where(row)) or OFFSET_BEGINNING
    consumer.assign(partitions)


settings = {"bootstrap.servers": sys.argv[2], "group.id": "billing", "enable.auto.commit": False}
consumer = Consumer(settings)
consumer.subscribe(["orders"], on_assign=seek_to_rows)
for message in consumer.consume(3, timeout=120):
    offset, key, value = message.offset(), message.key(), message.value()
    assert offset is not None and key and value, message.error()
    row = billing & (offsets.c.partition_id == message.partition())
    advance = update(offsets).where(row, offsets.c.next_offset <= offset)
    with Session(engine) as session, session.begin():  # One COMMIT for the bill and the offset.
        if session.connection().execute(advance.values(next_offset=offset + 1)).rowcount:
            session.get_one(Order, int(key), with_for_update=True).bills += 1
            print("billed", value.decode())
consumer.close()
