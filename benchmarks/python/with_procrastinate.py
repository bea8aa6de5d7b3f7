from procrastinate import App, PsycopgConnector
from workload import JOBS, URL, awork

app = App(connector=PsycopgConnector(conninfo=URL))


@app.task(name="job")
async def job(number: int) -> None:
    await awork()


if __name__ == "__main__":
    with app.open():
        app.schema_manager.apply_schema()
        for number in range(JOBS):
            job.defer(number=number)
