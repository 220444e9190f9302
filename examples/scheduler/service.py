"""A scheduler. Start any number of instances: uvicorn service:app --port PORT"""

import asyncio
from contextlib import asynccontextmanager
from dataclasses import dataclass

from fastapi import FastAPI, Request

from etcdkit import AsyncClient, put


@dataclass
class Config:
    recipient: str  # the key config/recipient; a change needs no restart
    cron: str = "0 6 * * *"  # read at the start


async def work(queue, settings):
    while True:
        try:
            async with queue.take() as job:
                report = f"{job.text} for {settings.current.recipient}"  # your work goes here
                await job.finish(put(f"reports/{job.id or job.due.isoformat()}", report))
        except Exception as error:  # the job returns after a pause, and in the end is kept in queue.failed()
            print("an attempt has failed:", repr(error))
            await asyncio.sleep(1)


@asynccontextmanager
async def lifespan(app):
    async with AsyncClient() as client, client.settings(Config, "config/") as settings:
        queue = client.queue("jobs", attempts=5)
        async with queue.schedule("daily", "daily report", cron=settings.current.cron), asyncio.TaskGroup() as tasks:
            worker = tasks.create_task(work(queue, settings))
            yield {"queue": queue}
            worker.cancel()


app = FastAPI(lifespan=lifespan)


@app.put("/reports/{name}")
async def order(name: str, request: Request):
    return {"is_new": await request.state.queue.put(f"report {name}", id=name)}


@app.get("/failed")
async def failed(request: Request):
    return [{"job": job.text, "error": job.error} async for job in request.state.queue.failed()]
