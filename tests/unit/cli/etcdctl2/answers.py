"""Answers of a member to a watch of v2 keys."""

CHANGE = {"action": "set", "node": {"key": "/x/y", "value": "v", "modifiedIndex": 7}}
DIRECTORY = {"action": "create", "node": {"key": "/x/d", "dir": True, "modifiedIndex": 6}}
CLEARED = {
    "errorCode": 401,
    "message": "The event in requested index is outdated and cleared",
    "cause": "c",
    "index": 9,
}
