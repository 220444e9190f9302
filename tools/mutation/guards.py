"""Finds the guards of a module, and the mutants of each.

    a condition, or a part of one     always true; always false
    <, <=, >, >=                      with the other boundary
    min(a, b), max(a, b)              a; b

Assertions, and conditions that only log or raise InvariantError, are no guards: a correct run does not depend on them.
"""

import ast
import hashlib
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

OTHER_BOUNDARY: Final = {ast.Lt: "<=", ast.LtE: "<", ast.Gt: ">=", ast.GtE: ">"}
_ONLY_REPORTS: Final = re.compile(r"check_invariants|_?describe_(?!state).*|_?(log|warn)_.*|_warn|__(str|repr)__")
_REPORT: Final = re.compile(r"raise InvariantError|log_\w+\(|(raft\.|self\._)logger\.|self\._warn")

# Where an expression begins and ends.
Span = tuple[int, int, int | None, int | None]


@dataclass(frozen=True, slots=True)
class Mutant:
    """`name` stays the same as long as the guard and its function do."""

    name: str
    path: Path
    function: str
    span: Span
    # What replaces the guard: "True" or "False"; a comparison of its operands, such as "a <= b"; or "a" or "b".
    replacement: str


def span_of(node: ast.expr) -> Span:
    return (node.lineno, node.col_offset, node.end_lineno, node.end_col_offset)


def find_mutants(path: Path, label: str) -> list[Mutant]:
    """`label` names the file in the names of its mutants."""
    mutants: list[Mutant] = []
    seen: Counter[str] = Counter()
    for function in _find_functions(ast.parse(path.read_text())):
        returns_bool = function.returns is not None and ast.unparse(function.returns) == "bool"
        for statement in function.body:
            for node, replacement in _find_changes(statement, is_condition=False, returns_bool=returns_bool):
                name = f"{label} {function.name}: {ast.unparse(node)} => {replacement}"
                seen[name] += 1
                name += f" ({seen[name]})" * (seen[name] > 1)
                mutants.append(Mutant(name, path, function.name, span_of(node), replacement))
    return mutants


def shuffle(mutants: list[Mutant], seed: int) -> list[Mutant]:
    """Return them in a random order that other mutants do not affect, so a sample outlasts changes of the code."""
    return sorted(mutants, key=lambda mutant: hashlib.sha256(f"{seed} {mutant.name}".encode()).digest())


def _find_functions(parent: ast.Module | ast.ClassDef) -> Iterator[ast.FunctionDef | ast.AsyncFunctionDef]:
    for node in parent.body:
        if isinstance(node, ast.ClassDef):
            yield from _find_functions(node)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and not _ONLY_REPORTS.fullmatch(node.name):
            yield node


def _find_changes(node: ast.AST, *, is_condition: bool, returns_bool: bool) -> Iterator[tuple[ast.expr, str]]:
    if _only_reports(node):
        return
    if isinstance(node, ast.expr):
        yield from ((node, replacement) for replacement in _list_replacements(node, is_condition))
    for field, value in ast.iter_fields(node):
        has_conditions = (
            field in ("test", "ifs")
            or (isinstance(node, ast.Return) and returns_bool)
            or _is_negation(node)
            or (isinstance(node, ast.BoolOp) and (is_condition or any(map(_is_boolean, node.values))))
        )
        for child in value if isinstance(value, list) else [value]:
            if isinstance(child, ast.AST):
                yield from _find_changes(child, is_condition=has_conditions, returns_bool=returns_bool)


def _list_replacements(node: ast.expr, is_condition: bool) -> list[str]:
    if isinstance(node, ast.Compare):
        boundary = OTHER_BOUNDARY.get(type(node.ops[0])) if len(node.ops) == 1 else None
        return ["True", "False", *([f"a {boundary} b"] if boundary else [])]
    if isinstance(node, ast.Call) and ast.unparse(node.func) in ("min", "max") and len(node.args) == 2:
        return ["a", "b"]
    is_leaf = not (isinstance(node, ast.BoolOp | ast.Constant) or _is_negation(node))
    return ["True", "False"] if is_condition and is_leaf else []


def _only_reports(node: ast.AST) -> bool:
    if isinstance(node, ast.If):
        return all(map(_only_reports, node.body + node.orelse))
    if isinstance(node, ast.Raise | ast.Expr):
        return bool(_REPORT.match(ast.unparse(node)))
    return isinstance(node, ast.Assert | ast.JoinedStr)


def _is_negation(node: ast.AST) -> bool:
    return isinstance(node, ast.UnaryOp) and isinstance(node.op, ast.Not)


def _is_boolean(node: ast.AST) -> bool:
    return isinstance(node, ast.Compare) or _is_negation(node)
