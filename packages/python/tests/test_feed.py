"""The feed."""

import asyncio

import pytest
from servers import Broker

from lanemq import Client, LaneError, Push, has_passed


def data(feed):
    return [entry.data for page in feed for entry in page.entries]


@pytest.mark.parametrize("spread", [False, True])
def test_a_reader_resumes_from_its_cursor_and_passes_each_write(tmp_path, own, spread):
    client = Client(own(Broker(tmp_path, "--shards", "2")).url)
    client.configure("wallets", spread=spread)
    pages = iter(client.feed("wallets*"))
    assert next(pages).caught_up
    for name in "abcdef":
        written = client.push("wallets", name, partition=name).position
        page = next(page for page in pages if page.entries)
        assert [(each.partition, each.position) for each in page.entries] == [(name, written)]
        assert has_passed(page.cursor, written)
    assert {each.position.shard for each in next(iter(client.feed())).entries} == ({0, 1} if spread else {0})

    committed = client.transaction().push(Push("wallets", 1)).push(Push("wallets", 2)).commit()
    assert not has_passed(page.cursor, committed)
    assert not has_passed(None, committed)
    assert data(client.feed(start=page.cursor, follow=False, max_records=1)) == [1, 2]
    assert sorted(data(client.feed(partitions=["a", "b", "c"], shard=(0, 2), follow=False))) == ["a", "c"]

    async def filtered():
        return [each.data async for page in client.feed(where="data = 2", follow=False) for each in page.entries]

    assert asyncio.run(filtered()) == [2]
    with pytest.raises(LaneError, match="restored or replaced"):
        data(client.feed("missing", start="0.1.7.0"))
    with pytest.raises(TypeError, match="start must be the cursor of a page"):
        client.feed(start=committed)
    with pytest.raises(ValueError, match="queues is empty"):
        client.feed([])
