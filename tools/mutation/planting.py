"""Imports modules with many mutants at once. Each of their guards computes both results, and asks which one counts.

    a < b      becomes      (lambda a, b: _choose_result(7, a < b, a <= b))(a, b) if 7 in _live_mutants else a < b

The operands are evaluated once, so a guard keeps its side effects. A mutant that is not live costs almost nothing.
"""

import ast
import builtins
import sys
from collections.abc import Callable, Sequence
from importlib.abc import MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from pathlib import Path
from types import CodeType, ModuleType

from tools.mutation.guards import Mutant, Span, span_of

# Gets the position of a mutant in its list, the guard's result and the mutant's. Returns one of them.
Choose = Callable[[int, object, object], object]


def plant(mutants: Sequence[Mutant], choose: Choose, live: set[int]) -> None:
    """From now on, import modules with these mutants. `choose` is asked only about those that are in `live`."""
    vars(builtins).update(_choose_result=choose, _live_mutants=live)
    sys.meta_path.insert(0, _Finder(mutants))


def compile_with(mutants: Sequence[Mutant], path: Path) -> CodeType:
    tree = _Rewriter(mutants, path).visit(ast.parse(path.read_text()))
    assert isinstance(tree, ast.Module)
    return compile(ast.fix_missing_locations(tree), path, "exec", dont_inherit=True)


class _Rewriter(ast.NodeTransformer):
    def __init__(self, mutants: Sequence[Mutant], path: Path) -> None:
        self._by_span: dict[Span, list[tuple[int, str]]] = {}  # number and replacement
        for number, mutant in enumerate(mutants):
            if mutant.path == path:
                self._by_span.setdefault(mutant.span, []).append((number, mutant.replacement))

    def visit(self, node: ast.AST) -> ast.AST:
        node = self.generic_visit(node)
        if not isinstance(node, ast.expr):
            return node
        here = self._by_span.get(span_of(node))
        if not here:
            return node
        operands, result = _split(node, [replacement for _, replacement in here])
        for number, replacement in here:
            result = f"_choose_result({number}, {result}, {replacement})"
        function = ast.parse(f"lambda {', '.join('ab'[: len(operands)])}: {result}", mode="eval").body
        is_live = ast.parse(" or ".join(f"{number} in _live_mutants" for number, _ in here), mode="eval").body
        return ast.copy_location(ast.IfExp(is_live, ast.Call(function, operands, []), node), node)


def _split(node: ast.expr, replacements: list[str]) -> tuple[list[ast.expr], str]:
    """Return the operands of a guard, and the guard as an expression of `a` and `b`."""
    if set(replacements) <= {"True", "False"}:
        return [node], "bool(a)"
    if isinstance(node, ast.Call):
        return node.args, f"{ast.unparse(node.func)}(a, b)"
    assert isinstance(node, ast.Compare)
    return [node.left, *node.comparators], ast.unparse(ast.Compare(ast.Name("a"), node.ops, [ast.Name("b")]))


class _Loader(SourceFileLoader):
    mutants: Sequence[Mutant]

    def get_code(self, fullname: str) -> CodeType:
        return compile_with(self.mutants, Path(self.path))


class _Finder(MetaPathFinder):
    def __init__(self, mutants: Sequence[Mutant]) -> None:
        self._mutants = mutants
        self._paths = {str(mutant.path) for mutant in mutants}

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path)
        if spec is None or spec.origin is None or spec.origin not in self._paths:
            return None
        spec.loader = loader = _Loader(name, spec.origin)
        loader.mutants = self._mutants
        return spec
