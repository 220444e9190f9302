"""Gives the documentation site the pages that do not lie in docs/ (a hook of mkdocs, see mkdocs.yml).

    every file that a page links to            a page of its own: Markdown as it is, code as code
    the public names of the Python packages    reference/python.md, from their docstrings
    the `--help` of all commands               reference/commands.md; a link to tools/help_page.py leads there

So all links are relative paths in the repository, which work there as well as on the site.
"""

import ast
import posixpath
import re
import runpy
import subprocess
import sys
from pathlib import Path
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:
    from mkdocs.config.defaults import MkDocsConfig
    from mkdocs.structure.files import Files
    from mkdocs.structure.pages import Page

REPOSITORY: Final = Path(__file__).resolve().parent.parent
OTHERS: Final = "repository/"
LINK: Final = re.compile(r"(\]\()([^)#\s]+)((?:#[^)\s]*)?\))")
LANGUAGES: Final = {".py": "python", ".sh": "bash", ".yml": "yaml", ".json": "json", ".service": "ini", ".timer": "ini"}
# mkdocs copies them from docs/ by itself.
IMAGES: Final = (".png", ".svg")
REFERENCE: Final = "reference/python.md"
HELP_TOOL: Final = "tools/help_page.py"
HELP_PAGE: Final = "reference/commands.md"
# mkdocs loads this file by its path, so it cannot import from its package.
PUBLIC: Final = runpy.run_path(str(REPOSITORY / "tools" / "public_api.py"))["read_public"]()
WHAT_IS_PUBLIC: Final = "These names are [public](../develop/stability.md).\n"
# Their texts say more than a section for each: one table has them all.
ERRORS: Final = "etcdkit.base.errors."
# What only the client's own modules call, by class. The manual does not show these names.
PLUMBING: Final = {
    "RpcClient": "connected connection_of deadline retry tell rpc health has_user .*_seconds",
    "Keepalive": "note_.* check check_seconds",
    "Client": "options space",
    "Flag": "block_for expires_at",
    "Condition": "build",
    "Operation": "build read",
}


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add the pages; mkdocs calls it with those in docs/."""
    from mkdocs.structure.files import File

    own = [f"docs/{file.src_uri}" for file in files.documentation_pages()]
    waiting, known = list(own), set(own)
    while waiting:
        path = waiting.pop()
        if path not in own and not path.endswith(IMAGES):
            files.append(File.generated(config, uri_of(path), content=content_of(path)))
        if not path.endswith(".md"):
            continue
        found = {resolve(path, target) for _, target, _ in LINK.findall((REPOSITORY / path).read_text())}
        new = {target for target in found if target and target not in known}
        known |= new
        waiting += sorted(new)
    files.append(File.generated(config, REFERENCE, content=reference_text()))
    return files


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Let links lead to the pages of the site."""
    uri = page.file.src_uri
    path = uri.removeprefix(OTHERS) if uri.startswith(OTHERS) else f"docs/{uri}"

    def replace(link: re.Match[str]) -> str:
        target = resolve(path, link[2])
        return f"{link[1]}{posixpath.relpath(uri_of(target), posixpath.dirname(uri))}{link[3]}" if target else link[0]

    return LINK.sub(replace, markdown)


def resolve(path: str, target: str) -> str:
    """Return the path in the repository that a link on the page `path` means; "" if it leads elsewhere or nowhere."""
    if "://" in target or target.startswith(("/", "mailto:")):
        return ""
    found = posixpath.normpath(posixpath.join(posixpath.dirname(path), target))
    return found if (REPOSITORY / found).exists() else ""


def uri_of(path: str) -> str:
    """Return where the site has a file or folder of the repository."""
    if path == HELP_TOOL:
        return HELP_PAGE
    if (REPOSITORY / path).is_dir():
        path += "/index.md"
    elif not path.endswith((".md", *IMAGES)):
        path += ".md"
    return path.removeprefix("docs/") if path.startswith("docs/") else OTHERS + path


def content_of(path: str) -> str:
    """Return the text of a page that is made from a file or folder of the repository."""
    place = REPOSITORY / path
    if path == HELP_TOOL:
        # With -S, the tests lack the package's dependencies, as the build of the site does.
        return subprocess.run([sys.executable, "-S", place], stdout=subprocess.PIPE, text=True, check=True).stdout
    if place.is_dir():
        pages = [(each.name, each.read_text().partition("\n")[0].lstrip("# ")) for each in sorted(place.glob("*.md"))]
        return f"# {place.name.capitalize()}\n\n" + "".join(f"- [{title}]({name})\n" for name, title in pages)
    text = place.read_text()
    if path.endswith(".md"):
        return text
    language = LANGUAGES.get(place.suffix, "text")
    return f"---\nsearch: {{exclude: true}}\n---\n\n# {place.name}\n\n`{path}`\n\n`````{language}\n{text}\n`````\n"


def reference_text() -> str:
    """Return the page with all public names."""
    lines = ["# Python", "", WHAT_IS_PUBLIC]
    tabled = [row.split("`")[1] for row in error_table()[2:]]
    for package, listed in PUBLIC.items():
        if "__all__" in listed:  # the embedded member has sections of its own
            names = sorted([name for name in public_names(package) if ".embed." not in name], key=reading_order)
        else:
            names = [f"{package}.{name}" for name in listed if not name.endswith("_pb2")]
        shown = [name for name in names if name.removeprefix(ERRORS) not in tabled]
        if shown:
            lines += [f"## {package}", ""]
        for name in shown:
            lines.append(f"::: {name}\n    options: {{heading_level: 3{bases_of(name)}{filters_of(name)}}}\n")
        if len(shown) < len(names):
            lines += ["### Errors of etcd", "", "All are subclasses of `EtcdError`.", "", *error_table(), ""]
    return "\n".join(lines)


def bases_of(name: str) -> str:
    """Return the options that show the methods which a client inherits, before its own."""
    # A class has no `__all__`, so its members stay in the order of its bases.
    return ", inherited_members: true, members_order: __all__" if name.endswith("Client") else ""


def filters_of(name: str) -> str:
    """Return the option that hides the plumbing of a class."""
    hidden = PLUMBING.get(name.rpartition(".")[2].removeprefix("Async"), "").split()
    return f""", filters: ["!^_", "!^({"|".join(hidden)})$"]""" if hidden else ""


def reading_order(name: str) -> tuple[bool, bool, bool]:
    """Return a key for sorting: the client, what it returns, all the rest, and the asynchronous half at the end."""
    return ".aio." in name, ".sync." not in name, not name.endswith("Client")


def error_table() -> list[str]:
    """Return a table of the errors that have a text of etcd."""
    classes = ast.parse((REPOSITORY / "src" / "etcdkit" / "base" / "errors.py").read_text()).body
    return ["| Class | Text | Base class |", "| --- | --- | --- |"] + [
        f"| `{kind.name}` | {ast.literal_eval(field.value)} | `{ast.unparse(kind.bases[0])}` |"
        for kind in classes
        if isinstance(kind, ast.ClassDef)
        for field in kind.body
        if isinstance(field, ast.Assign) and ast.unparse(field.targets[0]) == "text"
    ]


def public_names(package: str) -> list[str]:
    """Return where the names are defined that a package offers: what it imports `as` itself for type checkers."""
    place = REPOSITORY / "src" / package.replace(".", "/")
    source = place / "__init__.py" if place.is_dir() else place.with_suffix(".py")
    if not source.exists():
        return []
    return [
        f"{node.module}.{alias.name}"
        for node in ast.walk(ast.parse(source.read_text()))
        if isinstance(node, ast.ImportFrom)
        for alias in node.names
        if alias.asname == alias.name
    ]
