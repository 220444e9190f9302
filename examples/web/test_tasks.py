import tasks


def test_order(etcd_env, etcd):
    etcd.put("config/currency", "EUR")
    tasks.open_config()
    with tasks.client:
        assert tasks.order() == {"number": "1", "currency": "EUR"}
