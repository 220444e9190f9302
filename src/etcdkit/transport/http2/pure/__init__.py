"""The client side of HTTP/2 on the library h2. `http2.client` describes the interface."""
