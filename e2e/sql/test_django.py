"""Django: its own migrations forwards and backwards, generated ones, the ORM and the admin site."""

import datetime
import decimal
import io
import multiprocessing
import sys

import django
import pymysql
import pytest
from conftest import PORTS
from django.conf import settings
from django.core.management import call_command
from django.db import IntegrityError, connection, transaction
from django.db.models import Avg, Count, Exists, F, OuterRef, Q, Subquery, Sum, Window
from django.db.models.functions import Rank, TruncMonth, Upper

FIRST_MODELS = """
from django.db import models

class Author(models.Model):
    name = models.CharField(max_length=20)

class Book(models.Model):
    author = models.ForeignKey(Author, models.CASCADE)
    title = models.CharField(max_length=20)
    note = models.TextField(null=True)
    pages = models.PositiveIntegerField(default=1)
"""

MODELS = """
import uuid
from django.db import models

class Author(models.Model):
    name = models.CharField(max_length=80, unique=True)
    profile = models.JSONField(default=dict)

class Tag(models.Model):
    id = models.UUIDField(primary_key=True, default=uuid.uuid4)

class Book(models.Model):
    author = models.ForeignKey(Author, models.CASCADE, null=True)
    title = models.CharField(max_length=50, db_index=True, default="")
    pages = models.BigIntegerField(default=1)
    price = models.DecimalField(max_digits=6, decimal_places=2, db_default=0)
    published = models.DateTimeField(null=True)
    tags = models.ManyToManyField(Tag)

    class Meta:
        unique_together = [("author", "title")]
        constraints = [models.CheckConstraint(condition=models.Q(price__gte=0), name="priced")]
"""

URLS = """
from django.contrib import admin
from django.urls import path
urlpatterns = [path("admin/", admin.site.urls)]
"""


def configure(database):
    pymysql.version_info = (2, 2, 1, "final", 0)
    pymysql.install_as_MySQLdb()
    own = ["admin", "auth", "contenttypes", "sessions", "messages"]
    processors = [
        "django.template.context_processors.request",
        "django.contrib.auth.context_processors.auth",
        "django.contrib.messages.context_processors.messages",
    ]
    address = {"HOST": "127.0.0.1", "PORT": PORTS[0], "USER": "root", "NAME": database}
    settings.configure(
        ALLOWED_HOSTS=["testserver"],
        DATABASES={"default": {"ENGINE": "django.db.backends.mysql", **address}},
        DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
        INSTALLED_APPS=[f"django.contrib.{name}" for name in own] + ["library"],
        MIDDLEWARE=[
            "django.contrib.sessions.middleware.SessionMiddleware",
            "django.contrib.auth.middleware.AuthenticationMiddleware",
            "django.contrib.messages.middleware.MessageMiddleware",
        ],
        ROOT_URLCONF="library.urls",
        SECRET_KEY="only for this test",
        STATIC_URL="/static/",
        TEMPLATES=[
            {
                "BACKEND": "django.template.backends.django.DjangoTemplates",
                "APP_DIRS": True,
                "OPTIONS": {"context_processors": processors},
            }
        ],
        TIME_ZONE="UTC",
    )
    django.setup()


def migrate(database, folder, models):
    """Django loads models once, so each version of them gets a process of its own."""
    (folder / "library/models.py").write_text(models)
    sys.path.insert(0, str(folder))
    configure(database)
    call_command("makemigrations", "library", interactive=False, verbosity=0)
    call_command("migrate", verbosity=0)


def use_the_orm():
    from library.models import Author, Book, Tag

    author = Author.objects.get(name="FIRST")
    other = Author.objects.create(name="second", profile={"genres": ["poems"], "born": 1950})
    may = datetime.datetime(2020, 5, 17, 12, 0, 0, 123456, datetime.UTC)
    Book.objects.bulk_create(
        Book(author=other, title=f"book {n}", pages=n, price=n, published=may) for n in (1, 2, 3)
    )
    Book.objects.get(title="book 2").tags.add(Tag.objects.create())
    with pytest.raises(IntegrityError), transaction.atomic():
        Book.objects.filter(author=other).update(price=F("price") - 2)
    with transaction.atomic():
        assert Book.objects.select_for_update().get(author=author).pages == 7
        assert Book.objects.filter(author__name="second").update(pages=F("pages") * 10) == 3
    assert other.book_set.aggregate(a=Sum("price"), b=Avg("pages")) == {
        "a": decimal.Decimal(6),
        "b": 20,
    }
    counted = Author.objects.annotate(n=Count("book")).filter(n__gt=1)
    assert list(counted.values_list(Upper("name"), "n")) == [("SECOND", 3)]
    assert Author.objects.get(profile__born__lt=2000, profile__genres__contains=["poems"]) == other
    assert Author.objects.get(profile__has_key="born") == other
    books = Book.objects.filter(author=OuterRef("pk"))
    longest = Subquery(books.order_by("-pages").values("title")[:1])
    tagged = Author.objects.filter(Exists(books.filter(tags__isnull=False)))
    assert tagged.annotate(title=longest).get().title == "book 3"
    ranked = Book.objects.annotate(rank=Window(Rank(), order_by="-pages")).filter(rank=2)
    assert ranked.get().title == "book 2"
    months = Book.objects.filter(published__year=2020).values(month=TruncMonth("published"))
    assert months.distinct().get()["month"] == datetime.datetime(2020, 5, 1, tzinfo=datetime.UTC)
    assert Book.objects.filter(Q(title__iregex="K [12]$") | Q(title__endswith="3")).count() == 3
    assert Book.objects.latest("published").published == may
    assert other.delete()[0] == 5


def use_the_admin_site():
    from django.contrib.auth.models import Group, User
    from django.test import Client

    User.objects.create_superuser("admin", password="secret")
    client = Client()
    assert client.login(username="admin", password="secret")
    added = client.post("/admin/auth/group/add/", {"name": "editors", "permissions": [1, 2]})
    assert added.status_code == 302
    assert Group.objects.get().permissions.count() == 2
    assert b"editors" in client.get("/admin/auth/group/?q=EDIT").content
    assert b"editors" in client.get("/admin/").content


def test_django(db, database, tmp_path):
    (tmp_path / "library").mkdir()
    (tmp_path / "library/__init__.py").touch()
    (tmp_path / "library/urls.py").write_text(URLS)
    first = multiprocessing.Process(target=migrate, args=(database, tmp_path, FIRST_MODELS))
    first.start()
    first.join()
    assert first.exitcode == 0
    db.query("INSERT INTO library_author (name) VALUES ('first')")
    db.query("INSERT INTO library_book (author_id, title, pages) VALUES (1, 'old', 7)")
    migrate(database, tmp_path, MODELS)
    use_the_orm()
    use_the_admin_site()
    inspected = io.StringIO()
    call_command("inspectdb", "library_book", stdout=inspected)
    assert "author = models.ForeignKey('LibraryAuthor'" in inspected.getvalue()
    assert "unique_together = (('author', 'title'),)" in inspected.getvalue()
    call_command("flush", interactive=False, verbosity=0)
    for app in ("library", "sessions", "contenttypes"):
        call_command("migrate", app, "zero", verbosity=0)
    assert connection.introspection.table_names() == ["django_migrations"]
