from contextlib import ExitStack

from celery import Celery, signals

from etcdkit import Client, Mirror

app = Celery("tasks")
client: Client
config: Mirror


@signals.worker_init.connect
def open_config(**details):
    global client, config
    try:
        client = Client()
        config = ExitStack().enter_context(client.mirror("config/"))
    except Exception as error:  # Celery would only log it, and start without the settings
        raise SystemExit(f"cannot read the settings: {error}") from error


@app.task
def order():
    with client.lock("ordering", ttl=10) as lock:
        count = client.update("orders", lambda old: str(int(old.text) + 1 if old else 1), when=lock.is_held)
    return {"number": count.text, "currency": config["currency"].text}
