"""Which endpoints are connected with TLS, and with which settings."""

import ssl

from etcdkit.client.rpc.dialing import Dialing
from etcdkit.client.rpc.endpoint import Endpoint


def test_the_endpoint_decides_about_tls() -> None:
    context = ssl.create_default_context()
    plain, secure, either = (Endpoint(text) for text in ("http://a:1", "https://a:1", "a:1"))

    configured = Dialing(1.0, ssl_context=context)
    assert [configured.ssl_context(each) for each in (plain, secure, either)] == [None, context, context]
    default = Dialing(1.0)
    assert default.ssl_context(secure) is not None
    assert default.ssl_context(plain) is default.ssl_context(either) is None
