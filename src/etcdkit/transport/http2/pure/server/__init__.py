"""The server side of HTTP/2 on the library h2. It follows the design and the rules at the top of `_nghttp2.pyx`.

bytes > connection (h2) > session > stream > handler > the stream's outbox > session > connection > one write
"""
