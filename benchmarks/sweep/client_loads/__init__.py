"""The same loads for each Python client library. Each module runs in an interpreter that has only its library.

A load is a method. It gets text, and returns what the library has read, or what else the row checks.
"""
