"""Calls a DBOS workflow directly, without a queue. The arguments are `async` or `sync`, and optionally a pool size."""

import asyncio
import sys

from dbos import DBOS, DBOSConfig
from steps_load import STEPS, URL, ameasure, measure


@DBOS.step()
def increment(number: int) -> int:
    return number + 1


@DBOS.workflow()
def count(number: int) -> int:
    for _ in range(STEPS):
        number = increment(number)
    return number


@DBOS.step()
async def aincrement(number: int) -> int:
    return number + 1


@DBOS.workflow()
async def acount(number: int) -> int:
    for _ in range(STEPS):
        number = await aincrement(number)
    return number


config: DBOSConfig = {"name": "bench", "system_database_url": URL, "log_level": "ERROR"}
if len(sys.argv) > 2:
    config["sys_db_pool_size"] = int(sys.argv[2])
DBOS(config=config)
DBOS.launch()
if sys.argv[1] == "async":
    asyncio.run(ameasure(acount))
else:
    measure(count)
DBOS.destroy()
