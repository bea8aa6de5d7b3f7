import asyncio
from types import SimpleNamespace

from lanemq._client import acks as acks_module
from lanemq._client.acks import Acks


def test_a_shard_without_a_leader_does_not_hold_up_the_acks_of_others(monkeypatch):
    monkeypatch.setattr(acks_module, "runtime", lambda: SimpleNamespace(spawn=asyncio.ensure_future))
    stored = []

    async def send(request):
        if request.shard == 2:
            await asyncio.Event().wait()  # Stands for the retries of `no_leader`.
        stored.append(request.shard)
        return [{"success": True}]

    async def before_send(_):
        pass

    async def main():
        transport = SimpleNamespace(send=send)
        acks = Acks(transport, "g", before_send, lambda: None, lambda _: None)
        ack = SimpleNamespace(
            encode=lambda _: b"{}", is_continuation=False, error=None, result=None, status="completed"
        )
        for shard in (1, 2, 1):
            acks.add(SimpleNamespace(_wire={"partitionId": str(shard * 2**36 + 1)}), ack, lambda _: None)
            await asyncio.sleep(0.05)

    asyncio.run(main())
    assert stored == [1, 1]
