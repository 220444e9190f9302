"""The rules of both clients for failures, tokens, retries and watches. No I/O; the time is an argument."""
