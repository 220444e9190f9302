from contextlib import asynccontextmanager

from fastapi import FastAPI, Request

from etcdkit import AsyncClient


@asynccontextmanager
async def lifespan(app):
    async with AsyncClient() as client, client.mirror("config/") as config:
        yield {"client": client, "config": config}


app = FastAPI(lifespan=lifespan)


@app.post("/orders")
async def order(request: Request) -> dict[str, str]:
    client, config = request.state.client, request.state.config
    async with client.lock("ordering", ttl=10) as lock:
        count = await client.update("orders", lambda old: str(int(old.text) + 1 if old else 1), when=lock.is_held)
    return {"number": count.text, "currency": config["currency"].text}
