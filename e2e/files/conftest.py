import uuid

import pytest
import s3 as helpers


@pytest.fixture(scope="session")
def s3():
    return helpers.client()


@pytest.fixture
def bucket(s3):
    name = f"test-{uuid.uuid4().hex[:12]}"
    s3.create_bucket(Bucket=name)
    return name
