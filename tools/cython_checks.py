"""Adds checks to Cython's compiler."""

from typing import Any

from Cython.Compiler import Errors, ExprNodes


def reject_unknown_attributes() -> None:
    """Make it a compile error to use an attribute that a final class lacks.

    Cython compiles such a use to a lookup in Python, which fails only when the line runs.
    """
    attribute_node: Any = ExprNodes.AttributeNode
    report: Any = Errors.error
    analyse = attribute_node.analyse_as_python_attribute

    def checked(node: Any, scope: Any, obj_type: Any = None, immutable_obj: bool = False) -> None:
        analyse(node, scope, obj_type, immutable_obj)
        if lacks(obj_type or node.obj.type, node.attribute):
            report(node.pos, f"the class has no attribute '{node.attribute}'")

    attribute_node.analyse_as_python_attribute = checked


def lacks(kind: Any, name: str) -> bool:
    """Return whether no instance of a type can have an attribute."""
    if not (kind.is_extension_type and kind.is_final_type) or hasattr(object, name):
        return False
    while kind is not None:
        # The `def` methods of a class in another module are unknown.
        if not kind.scope.implemented or kind.scope.lookup_here(name):
            return False
        kind = kind.base_type
    return True
