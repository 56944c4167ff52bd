"""Each test starts with the data of `init`, because the plugin undoes the changes of each."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from shop import NotLoggedIn, Shop, SoldOut

from underpin.testing import Cluster, Faults


@pytest.fixture(scope="session")
def shop(underpin_cluster: Cluster) -> Shop:
    return Shop()


def count(shop: Shop, table: str) -> int:
    with shop.connect() as database, database.cursor() as sql:
        return sql.execute(f"SELECT * FROM {table}")


def test_an_order_leads_to_an_invoice(shop: Shop) -> None:
    number = shop.order(shop.log_in("Ann"), "tea", 2)
    assert shop.bill(1) == [number]
    assert shop.invoice(number) == "Invoice 1 for Ann: 2 x tea, 9.00 EUR"


def test_an_order_needs_a_session(shop: Shop) -> None:
    with pytest.raises(NotLoggedIn):
        shop.order("an expired token", "tea", 1)
    assert count(shop, "orders") == count(shop, "underpin_topics.orders") == 0


def test_the_last_teapot_is_sold_and_announced_once(shop: Shop) -> None:
    with ThreadPoolExecutor() as pool:
        tries = [pool.submit(shop.order, shop.log_in(name), "teapot", 1) for name in ("Ann", "Bob")]
    assert sum(isinstance(it.exception(), SoldOut) for it in tries) == 1
    assert count(shop, "orders") == count(shop, "underpin_topics.orders") == 1


def test_nothing_is_lost_with_a_node(underpin_cluster: Cluster, underpin_faults: Faults) -> None:
    leader = underpin_cluster.leader()
    shop = Shop(leader.environment)
    token = shop.log_in("Ann")
    first = shop.order(token, "tea", 1)
    underpin_faults.kill(leader)
    shop = Shop(underpin_cluster.leader().environment)
    second = shop.order(token, "teapot", 1)
    assert sorted(shop.bill(2)) == [first, second]
    assert shop.invoice(first) == "Invoice 1 for Ann: 1 x tea, 4.50 EUR"
