# Counts the bytes of one connection for one pool of the memory budget. `transport/flow` has the policy.

# The account gets whole multiples of this, rounded down. So a few small calls cost no call into Python.
cdef size_t REPORTED_STEP_BYTES = 16384


@cython.final
cdef class Meter:
    """Without an account it counts for nothing: clients have no budget."""

    def __init__(self, account):
        self.account = account

    cdef void add(self, ssize_t change):
        cdef size_t rounded
        self.counted += change
        rounded = self.counted & ~(REPORTED_STEP_BYTES - 1)
        if rounded != self.reported and self.account is not None:
            change = <ssize_t>rounded - <ssize_t>self.reported
            self.reported = rounded
            self.account.add(change)

    cdef void hold(self, bytes piece):
        if <size_t>PyBytes_GET_SIZE(piece) < SHARED_BYTES_MIN or self.account is None:
            self.add(PyBytes_GET_SIZE(piece))
        else:
            self.shared_pieces += 1
            self.account.pool.hold_piece(self.account, piece)

    cdef void drop(self, bytes piece):
        if <size_t>PyBytes_GET_SIZE(piece) < SHARED_BYTES_MIN or self.account is None:
            self.add(-PyBytes_GET_SIZE(piece))
        else:
            self.shared_pieces -= 1
            self.account.pool.drop_piece(piece)

    cdef bint is_crowded(self):
        """Return whether the connection holds more than the pool would grant it."""
        return (self.reported or self.shared_pieces) and not self.account.allows(0)

    cdef bint maybe_shed(self, size_t size):
        return self.account is not None and self.account.pool.maybe_shed(self.account, size)


cdef Meter UNCOUNTED = Meter(None)
