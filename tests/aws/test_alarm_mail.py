"""The mail in which the leader says what is wrong."""

from pathlib import Path

import pytest
from account import Account
from harness import ENVIRON, Cluster, until
from inbox import Inbox


def test_an_idle_cluster_mails_the_error_of_its_file_store(
    account: Account, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    for name, value in account.environ.items():
        monkeypatch.setitem(ENVIRON, name, value)
    topic = account.client("sns").create_topic(Name="alarms")["TopicArn"]
    inbox, cluster = Inbox(account, topic), Cluster(tmp_path)
    request.addfinalizer(cluster.stop)
    cluster.start(
        workers=0,
        config=f"""
        files.bucket = "s3://deleted/rebound/"
        cloudwatch = {{ region = "eu-west-1", load = false, alarm_topic = "{topic}" }}
        """,
    )
    (mail,) = until("the mail", inbox.mails, 180, 1)
    assert mail["Subject"].endswith("is CRITICAL")
    for words in ("the file store", "on servers 1, 2, 3: S3", "NoSuchBucket"):
        assert words in mail["Message"]
