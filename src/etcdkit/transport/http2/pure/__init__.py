"""HTTP/2 on the library h2: the client side (see `http2.client_interface`), and in `server` the server side."""
