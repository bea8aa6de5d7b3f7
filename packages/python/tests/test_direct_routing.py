"""How a client finds shards and their leaders. `tests/cluster/direct-routing.extended.test.ts` has a real cluster."""

import asyncio
from collections import Counter

import pytest

from lanemq._transport import addresses as addresses_module
from lanemq._transport.addresses import Addresses
from lanemq._transport.shards import ShardMap, Turns


def test_partitions_are_where_the_broker_has_them():
    """The numbers are those of `shard-of-partition.test.ts`."""
    shards, names = ShardMap(), ["Default", "customer-42", "customer-43", "ü"]
    for hint, suffix, expected in [
        ("0-255", "", [66, 76, 32, 198]),
        ("1-4", "", [3, 1, 1, 3]),
        ("1-4; separator=::", "::a::b", [3, 1, 1, 3]),
        ("7", "", [7] * 4),
        ("9-1", "", [0] * 4),
    ]:
        shards.learn("q", {"lanemq-shards": hint})
        assert [shards.of_partition("q", name + suffix) for name in names] == expected


def test_shards_with_messages_get_equal_turns():
    turns = Turns(range(1, 9))
    for busy in ([5, 6, 7, 8], [1, 2, 3], [2, 3, 6, 7]):
        ends = []
        for _ in range(60):
            start, expected = turns.take()
            end = next((shard for shard in busy if shard >= start), busy[0])
            turns.delivered(start, end)
            ends.append((expected, end))
        assert Counter(ends[-24:]) == {(shard, shard): 24 // len(busy) for shard in busy}


class Cluster:
    """Sixty members, of which twelve lead a shard each."""

    def __init__(self) -> None:
        self.urls = [f"http://127.0.0.1:{21000 + n}" for n in range(60)]
        self.leaders = dict(enumerate(self.urls[::5]))
        self.down: set[str] = set()
        self.now = 0.0
        self.addresses = Addresses(self.urls, self._probe)

    async def _probe(self, address, path, seconds):
        return address.url not in self.down

    def send(self, rounds: int) -> list[tuple[int, str]]:
        """Sends a request for each shard in each round. Returns those that did not go straight to the leader."""

        async def attempts(shard):
            for address in self.addresses.in_order(await self.addresses.for_shard(shard)):
                if address.url != self.leaders[shard]:
                    missed.append((shard, address.url))
                if address.url not in self.down:
                    leads = ",".join(str(each) for each, url in self.leaders.items() if url == address.url)
                    return self.addresses.heard(address, leads or "none")
                self.addresses.failed(address, OSError())

        async def main():
            for shard in list(self.leaders) * rounds:
                await attempts(shard)

        missed: list[tuple[int, str]] = []
        asyncio.run(main())
        return missed


@pytest.fixture
def cluster(monkeypatch):
    cluster = Cluster()
    monkeypatch.setattr(addresses_module, "monotonic", lambda: cluster.now)
    assert len(cluster.send(60)) <= 60
    assert cluster.send(1) == []
    return cluster


def test_a_moved_shard_is_found_with_one_request_per_address(cluster):
    cluster.leaders[3] = cluster.urls[1]
    assert len(cluster.send(70)) <= 60
    assert cluster.send(1) == []


def test_a_member_that_was_down_gets_requests_only_once_it_is_healthy(cluster):
    member = cluster.leaders[3]
    cluster.down.add(member)
    cluster.leaders[3] = "a member whose address the client lacks"
    assert cluster.send(70).count((3, member)) == 1
    assert len(set(cluster.send(5))) == 1
    cluster.now += 10
    assert (3, member) not in cluster.send(70)
    cluster.down.clear()
    cluster.leaders[3] = member
    cluster.now += 10
    cluster.send(70)
    assert cluster.send(1) == []
