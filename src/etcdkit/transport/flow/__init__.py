"""The memory budget: which call may use memory, which one waits, and which stalled stream is ended.

    pool.py       one part of the budget, with the rules that grant its bytes
    reserve.py    the memory beyond the budget, from which pools borrow
    budget.py     the pools of a member, and the accounts of a connection
    scheduler.py  the order of work that needs time instead of memory
    stalls.py     ends streams that hold what other calls wait for

These five have no I/O and no clock. `waiting.py` adapts them to coroutines, and `http.py` to HTTP requests.
"""
