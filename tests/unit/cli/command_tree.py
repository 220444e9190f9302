"""Lists the commands of a program."""


def walk(command, path=""):
    """Yield the full names of all commands that do something."""
    for child in command.children:
        if child.module:
            yield f"{path}{child.name}"
        yield from walk(child, f"{path}{child.name} ")
