"""SQLAlchemy's ORM, and Alembic, which compares the schema that it reads with its models."""

import datetime
import decimal

import sqlalchemy as sa
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from alembic.operations import Operations
from conftest import PORTS
from sqlalchemy import orm
from sqlalchemy.dialects.mysql import insert


class Base(orm.DeclarativeBase):
    pass


class Customer(Base):
    __tablename__ = "customer"
    id = sa.Column(sa.Integer, primary_key=True)
    name = sa.Column(sa.String(80), nullable=False, unique=True, comment="as on the invoice")
    active = sa.Column(sa.Boolean, nullable=False, server_default="1")
    profile = sa.Column(sa.JSON)
    orders = orm.relationship("Order", passive_deletes="all")


class Order(Base):
    __tablename__ = "order"
    id = sa.Column(sa.BigInteger, primary_key=True)
    customer_id = sa.Column(sa.ForeignKey("customer.id", ondelete="CASCADE"), nullable=False)
    total = sa.Column(sa.Numeric(10, 2), index=True)
    state = sa.Column(sa.Enum("new", "paid"), server_default="new")
    placed = sa.Column(sa.DateTime, server_default=sa.text("CURRENT_TIMESTAMP"))


def migrate(op):
    op.create_table(
        "client",
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("title", sa.String(20)),
        sa.Column("obsolete", sa.Text),
    )
    op.execute("INSERT INTO client (title) VALUES ('first')")
    op.rename_table("client", "customer")
    op.drop_column("customer", "obsolete")
    changes = {"type_": sa.String(80), "nullable": False, "comment": "as on the invoice"}
    op.alter_column("customer", "title", new_column_name="name", **changes)
    op.create_unique_constraint("name", "customer", ["name"])
    op.add_column("customer", sa.Column("active", sa.Boolean, nullable=False, server_default="1"))
    op.add_column("customer", sa.Column("profile", sa.JSON))
    Order.__table__.create(op.get_bind())


def test_migrations_lead_to_the_models_and_the_orm_uses_them(database):
    engine = sa.create_engine(f"mysql+pymysql://root@127.0.0.1:{PORTS[0]}/{database}")
    with engine.begin() as connection:
        context = MigrationContext.configure(connection, opts={"compare_server_default": True})
        assert compare_metadata(context, Base.metadata)
        migrate(Operations(context))
        assert compare_metadata(context, Base.metadata) == []
    with orm.Session(engine) as session:
        orders = [Order(total=decimal.Decimal(total)) for total in ("1.10", "2.25")]
        customer = Customer(name="second", profile={"tier": 2}, orders=orders)
        session.add(customer)
        session.commit()
        assert (customer.id, orders[1].state) == (2, "new")
        assert isinstance(orders[0].placed, datetime.datetime)
        totals = sa.select(Customer.name, sa.func.sum(Order.total)).outerjoin(Order)
        found = session.execute(totals.group_by(Customer.id).order_by(Customer.id)).all()
        assert found == [("first", None), ("second", decimal.Decimal("3.35"))]
        premium = sa.select(Customer).where(Customer.profile["tier"].as_integer() == 2)
        loaded = premium.options(orm.joinedload(Customer.orders)).limit(1)
        assert session.scalars(loaded).unique().one() is customer
        upsert = insert(Customer).values(name="FIRST", active=False)
        session.execute(upsert.on_duplicate_key_update(active=upsert.inserted.active))
        assert session.get(Customer, 1, with_for_update=True).active is False
        session.delete(customer)
        session.commit()
        assert session.scalar(sa.select(sa.func.count(Order.id))) == 0
    Base.metadata.drop_all(engine)
    assert sa.inspect(engine).get_table_names() == []
