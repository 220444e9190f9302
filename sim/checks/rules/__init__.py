"""The rules that safety rests on, checked at the step that could break them: long before a client could see harm.

They read a member's fields and messages, and keep their own records. They never call the code that decides what they
judge. `observer` connects them to a process.
"""
