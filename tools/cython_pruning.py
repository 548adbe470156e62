"""Hides from Cython the parts of .pxd files that a module does not use.

Cython translates all of every .pxd file that a module reaches, and follows all their cimports. That
is half of its work, and the C compiler then discards most of the result. A name that is hidden by
mistake is a compile error.
"""

import io
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from Cython.Compiler import Main, Scanning

# A structure, a class or a function, with its decorators and its indented lines.
DEFINITION = re.compile(
    r"^(?:@.*\n)*cdef (?:(?:packed )?struct |class |[\w *]*?(?=\w+\())(\w+).*\n(?:(?:[ )].*)?\n)*",
    re.MULTILINE,
)
CIMPORT = re.compile(r"^from ([\w.]+) cimport (\([^)]*\)|[^#\n]*)", re.MULTILINE)
COMMENT = re.compile(r"(?:^| )# .*", re.MULTILINE)


def words(text: str) -> set[str]:
    """Return the words of source code, without those of its comments."""
    return set(re.findall(r"\w+", COMMENT.sub("", text)))


def imported(cimport: re.Match[str], used: set[str]) -> list[str]:
    """Return the items of a cimport statement that are needed."""
    items = [item.strip() for item in COMMENT.sub("", cimport[2]).strip("()").split(",")]
    return [item for item in items if item == "*" or words(item) & used]


def used_names(source: str, declarations: Mapping[str, str]) -> set[str]:
    """Return the names that *source* needs, given the text of each .pxd file by its module."""
    used, previous_count = words(source), 0
    reached = {cimport[1] for cimport in CIMPORT.finditer(source)}
    while len(used) + len(reached) > previous_count:
        previous_count = len(used) + len(reached)
        for module in reached & declarations.keys():
            text = pruned(declarations[module], used)
            reached |= {cimport[1] for cimport in CIMPORT.finditer(text)}
            used |= words(text)
    return used


def pruned(text: str, used: set[str]) -> str:
    """Return a .pxd file without the unused definitions and cimports. No line moves."""

    def line_ends(found: re.Match[str]) -> str:
        return "\n" * found[0].count("\n")

    def shortened(cimport: re.Match[str]) -> str:
        items = ", ".join(imported(cimport, used))
        return (items and f"from {cimport[1]} cimport {items}") + line_ends(cimport)

    text = DEFINITION.sub(lambda found: found[0] if found[1] in used else line_ends(found), text)
    return CIMPORT.sub(shortened, text)


class Text(io.StringIO):
    """The contents of a source file."""

    encoding = "utf-8"


class PrunedFile(Scanning.FileSourceDescriptor):
    """A .pxd file, as Cython's parser sees it."""

    def __init__(self, file: Any, text: str) -> None:
        super().__init__(file.filename, file.path_description)  # type: ignore[no-untyped-call]
        self.text = text

    def get_file_object(self, encoding: object = None, error_handling: object = None) -> Text:
        """Return the pruned contents."""
        return Text(self.text)


def hide_unused_declarations(directory: Path) -> None:
    """Make Cython prune the .pxd files below *directory* for each module that it translates."""
    declarations = {
        ".".join(path.relative_to(directory).with_suffix("").parts): path.read_text()
        for path in directory.glob("**/*.pxd")
    }
    compiler: Any = Main
    run_pipeline, parse = compiler.run_pipeline, compiler.Context.parse

    def run_with_names(source: str, options: Any, module: str, context: Any) -> Any:
        text = Path(source).read_text() + declarations.get(module, "")
        context.used_names = used_names(text, declarations)
        return run_pipeline(source, options, module, context)

    def parse_pruned(context: Any, file: Any, scope: Any, pxd: bool, full_module_name: str) -> Any:
        if pxd and full_module_name in declarations:
            file = PrunedFile(file, pruned(declarations[full_module_name], context.used_names))
        return parse(context, file, scope, pxd, full_module_name)

    compiler.run_pipeline, compiler.Context.parse = run_with_names, parse_pruned
