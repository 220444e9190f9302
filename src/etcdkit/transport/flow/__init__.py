"""The memory budget: which call may use memory, which one waits, and which stalled stream is ended.

    pool.py       one part of the budget, with the rules that grant its bytes
    reserve.py    the memory beyond the budget, from which pools borrow
    budget.py     the pools of a member, and the accounts of a connection
    scheduler.py  the order of work that needs time instead of memory
    stalls.py     ends streams that hold what other calls wait for

These five have no I/O and no clock. `waiting.py` adapts them to coroutines, and `http.py` to HTTP requests.

One budget serves the whole member, because limits for each connection do not bound it, and a connection that is not
read loses its leases. Calls wait instead of failing, because the Go client retries neither `ResourceExhausted` nor `too
many requests`. Where a member must end or refuse a call, clientv3 3.7 does this, and then reopens its keep-alives:

    cause                       code          reads                       writes and logins   watches
    a started call is ended     Internal      fail                        fail                resume
    REFUSED_STREAM              Unavailable   are retried                 one retry by gRPC   resume
    thousands of logins wait    Unavailable   fail if they need a login   fail                resume
    a rate limit                Unknown       fail                        fail                wait, or end with a login
"""
