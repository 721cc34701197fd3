"""Prints the client's public names, one per line: exports, their members, and the parameters of functions."""

import ast
import inspect
from collections.abc import Callable, Iterator

import chronik
import chronik.testing

PROTOCOLS = frozenset(
    f"__{name}__" for name in ("init", "enter", "exit", "aenter", "aexit", "iter", "aiter", "next", "anext", "await", "len", "getitem")
)


def parameters(path: str, function: Callable[..., object]) -> Iterator[str]:
    """Yields one line for each way to pass or omit a parameter, so that a compatible change only adds lines."""
    for position, parameter in enumerate(inspect.signature(function).parameters.values()):
        if parameter.name in ("self", "cls"):
            continue
        yield f"{path}({parameter.name})"
        if parameter.kind <= parameter.POSITIONAL_OR_KEYWORD:
            yield f"{path}({parameter.name}) at {position}"
        if parameter.default is not parameter.empty:
            yield f"{path}({parameter.name}) optional"


def members(cls: type) -> Iterator[str]:
    """Yields the methods and fields that a class declares, and the attributes that its constructor sets."""
    yield from (name for name, value in vars(cls).items() if not name.startswith("_") or inspect.isfunction(value))
    yield from inspect.get_annotations(cls)
    constructor = vars(cls).get("__init__")
    if inspect.isfunction(constructor) and constructor.__code__.co_filename.endswith(".py"):
        for node in ast.walk(ast.parse(inspect.getsource(cls))):
            if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and ast.unparse(node.value) == "self":
                yield node.attr


def describe(path: str, value: object) -> Iterator[str]:
    yield path
    if inspect.isfunction(value) or inspect.ismethod(value):
        yield from parameters(path, value)
    elif inspect.isclass(value):
        for name in {name for base in value.__mro__ if base.__module__.startswith("chronik") for name in members(base)}:
            if not name.startswith("_") or name in PROTOCOLS:
                yield from describe(f"{path}.{name}", getattr(value, name, None))


def public_names() -> set[str]:
    exports = {name: getattr(chronik, name) for name in chronik.__all__}
    for module in (chronik.errors, chronik.testing, chronik.types):
        imports = [node for node in ast.walk(ast.parse(inspect.getsource(module))) if isinstance(node, ast.alias)]
        own = vars(module).keys() - {node.asname or node.name for node in imports}
        prefix = module.__name__.removeprefix("chronik.")
        exports |= {f"{prefix}.{name}": getattr(module, name) for name in own if not name.startswith("_")}
    return {line for path, value in exports.items() for line in describe(path, value)}


if __name__ == "__main__":
    print(*sorted(public_names()), sep="\n")
