"""A small shop. It uses stock clients for Redis, MySQL, Kafka and S3, and none of Underpin's.

Run it as `underpin dev --database shop --init init -- python shop.py`.
"""

import json
import os
import secrets
import time
from collections.abc import Mapping
from contextlib import closing
from typing import Any
from urllib.parse import unquote, urlsplit

import boto3  # type: ignore[import-untyped]
import pymysql
import redis
from confluent_kafka import Consumer, KafkaException

SESSION_S = 1800


class NotLoggedIn(Exception):
    pass


class SoldOut(Exception):
    pass


class Shop:
    def __init__(self, settings: Mapping[str, str] = os.environ) -> None:
        self.settings = settings
        self.sessions = redis.Redis.from_url(settings["REDIS_URL"], decode_responses=True)
        self.files = boto3.client("s3", endpoint_url=settings["AWS_ENDPOINT_URL"])

    def log_in(self, customer: str) -> str:
        """Returns the token of a new session."""
        token = secrets.token_urlsafe()
        self.sessions.set(f"session:{token}", customer, ex=SESSION_S)
        return token

    def order(self, token: str, product: str, quantity: int) -> int:
        """Takes the goods from the stock, stores the order and announces it, all in one commit."""
        customer = self.sessions.getex(f"session:{token}", ex=SESSION_S)
        if customer is None:
            raise NotLoggedIn
        # Closing a connection without a commit rolls everything back.
        with self.connect() as database, database.cursor() as sql:
            sql.execute(
                "SELECT price_cents, stock FROM products WHERE name = %s FOR UPDATE", [product]
            )
            price_cents, stock = sql.fetchone() or (0, 0)
            if stock < quantity:
                raise SoldOut(product)
            sql.execute(
                "UPDATE products SET stock = stock - %s WHERE name = %s", [quantity, product]
            )
            order = {
                "customer": customer,
                "product": product,
                "quantity": quantity,
                "total_cents": price_cents * quantity,
            }
            sql.execute(
                "INSERT INTO orders (customer, product, quantity, total_cents)"
                " VALUES (%(customer)s, %(product)s, %(quantity)s, %(total_cents)s)",
                order,
            )
            number: int = sql.lastrowid
            sql.execute(
                "INSERT INTO underpin_topics.orders (_key, _value) VALUES (%s, %s)",
                [str(number), json.dumps({"id": number, **order})],
            )
            database.commit()
        return number

    def bill(self, count: int, timeout_s: float = 60) -> list[int]:
        """Writes the invoices for the next `count` orders, and returns the orders' numbers."""
        options = {"group.id": "billing", "auto.offset.reset": "earliest"}
        brokers = {"bootstrap.servers": self.settings["KAFKA_BOOTSTRAP_SERVERS"]}
        billed: list[int] = []
        deadline = time.monotonic() + timeout_s
        with closing(Consumer({**brokers, **options, "enable.auto.commit": False})) as consumer:
            consumer.subscribe(["orders"])
            while len(billed) < count and time.monotonic() < deadline:
                if (message := consumer.poll(0.1)) is None:
                    continue
                if message.error():
                    raise KafkaException(message.error())
                order = json.loads(message.value() or "")
                # After a crash before the commit, the same invoice is written once more.
                self.files.put_object(Bucket="invoices", Key=f"{order['id']}.txt", Body=text(order))
                consumer.commit(message=message, asynchronous=False)
                billed.append(order["id"])
        return billed

    def invoice(self, number: int) -> str:
        body: bytes = self.files.get_object(Bucket="invoices", Key=f"{number}.txt")["Body"].read()
        return body.decode()

    def connect(self) -> "pymysql.Connection[pymysql.cursors.Cursor]":
        url = urlsplit(self.settings["DATABASE_URL"])
        return pymysql.connect(
            host=url.hostname,
            port=url.port or 3306,
            user=unquote(url.username or ""),
            password=unquote(url.password or ""),
            database=unquote(url.path[1:]),
        )


def text(order: dict[str, Any]) -> str:
    euros, cents = divmod(order["total_cents"], 100)
    goods = f"{order['quantity']} x {order['product']}"
    return f"Invoice {order['id']} for {order['customer']}: {goods}, {euros}.{cents:02} EUR"


if __name__ == "__main__":
    shop = Shop()
    shop.order(shop.log_in("Ann"), "tea", 2)
    for number in shop.bill(1):
        print(shop.invoice(number))
