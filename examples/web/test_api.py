from api import app
from fastapi.testclient import TestClient


def test_order(etcd_env, etcd):
    etcd.put("config/currency", "EUR")
    with TestClient(app) as web:  # runs the lifespan
        assert web.post("/orders").json() == {"number": "1", "currency": "EUR"}
    assert etcd.get("orders").text == "1"
