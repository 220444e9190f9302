import logging
from contextlib import ExitStack

from flask import Flask

from etcdkit import Client

logging.basicConfig(level=logging.INFO, format="[%(process)d] %(message)s")


def note_change(events):
    logging.info("%d settings have changed", len(events))


def create_app():
    app = Flask(__name__)
    client = Client()
    config = ExitStack().enter_context(client.mirror("config/", on_change=note_change))
    app.extensions.update(etcd=client, etcd_config=config)

    @app.post("/orders")
    def order():
        with client.lock("ordering", ttl=10) as lock:
            count = client.update("orders", lambda old: str(int(old.text) + 1 if old else 1), when=lock.is_held)
        return {"number": count.text, "currency": config["currency"].text}

    return app
