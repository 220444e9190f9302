"""Prints the answer to a command for a key, in the format simple, extended or json.

Upstream: etcdctl/ctlv2/command/format.go. JSON is that of Go's encoding/json for client.Response.
"""

from etcdkit.base.go.text import json_string
from etcdkit.cli.etcdctl2.keys import KeyEvent, KeyNode
from etcdkit.cli.etcdctl2.output import print_error, print_line


def print_event(event: KeyEvent, form: str) -> None:
    """Print the change of a key; for an unknown format, only an error."""
    if form == "simple":
        _print_simple(event)
    elif form == "extended":
        _print_extended(event)
    elif form == "json":
        print_line(_event_json(event))
    else:
        print_error(f"Unsupported output format: {form}")


def _print_simple(event: KeyEvent) -> None:
    if event.action != "delete":
        print_line(event.node.value)
    else:
        print_line(f"PrevNode.Value: {event.prev_node.value if event.prev_node else ''}")


def _print_extended(event: KeyEvent) -> None:
    node = event.node
    print_line(f"Key: {node.key}")
    print_line(f"Created-Index: {node.created_index}")
    print_line(f"Modified-Index: {node.modified_index}")
    if event.prev_node is not None:
        print_line(f"PrevNode.Value: {event.prev_node.value}")
    print_line(f"TTL: {node.ttl}")
    print_line(f"Index: {event.cluster_index}")
    if event.action != "delete":
        print_line(f"\n{node.value}")


def _event_json(event: KeyEvent) -> str:
    previous = _node_json(event.prev_node) if event.prev_node else "null"
    return f'{{"action":{json_string(event.action)},"node":{_node_json(event.node)},"prevNode":{previous}}}'


def _node_json(node: KeyNode) -> str:
    fields = [f'"key":{json_string(node.key)}']
    if node.is_dir:
        fields.append('"dir":true')
    nodes = "null" if node.nodes is None else f"[{','.join(map(_node_json, node.nodes))}]"
    fields += [f'"value":{json_string(node.value)}', f'"nodes":{nodes}']
    fields += [f'"createdIndex":{node.created_index}', f'"modifiedIndex":{node.modified_index}']
    if node.expiration:
        fields.append(f'"expiration":{json_string(node.expiration)}')
    if node.ttl:
        fields.append(f'"ttl":{node.ttl}')
    return "{" + ",".join(fields) + "}"
