"""Errors that travel as results."""


def without_frames[ErrorT: Exception](error: ErrorT) -> ErrorT:
    """Drop the tracebacks of a caught error.

    Their frames hold the request, and the variables that get the error. That reference cycle would keep the request
    outside the memory budget, until the next garbage collection.
    """
    error.__context__ = error.__cause__ = None
    return error.with_traceback(None)
