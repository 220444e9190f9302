from shop import create_app


def test_order(etcd_env, etcd):
    etcd.put("config/currency", "EUR")
    app = create_app()
    with app.extensions["etcd"]:  # closes the client and its mirror
        assert app.test_client().post("/orders").json == {"number": "1", "currency": "EUR"}
