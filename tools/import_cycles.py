"""A contract for import-linter: no module of a package imports itself through others, not even for types.

The built-in `acyclic_siblings` is stricter: it also forbids two subpackages to use each other.
"""

from graphlib import CycleError, TopologicalSorter

from grimp import ImportGraph
from importlinter.application import output
from importlinter.domain.contract import Contract, ContractCheck
from importlinter.domain.fields import StringField


class AcyclicModules(Contract):
    package = StringField()

    def check(self, graph: ImportGraph, verbose: bool, **kwargs: object) -> ContractCheck:
        package = str(self.package)
        modules = sorted({package, *graph.find_descendants(package)})
        importers = {module: sorted(graph.find_modules_that_directly_import(module)) for module in modules}
        try:
            TopologicalSorter(importers).prepare()
        except CycleError as error:
            return ContractCheck(kept=False, metadata={"cycle": error.args[1]})
        return ContractCheck(kept=True)

    def render_broken_contract(self, check: ContractCheck) -> None:
        output.print_error(" -> ".join(check.metadata["cycle"]))
