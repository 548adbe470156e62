"""Generates manual pages and completion scripts, laid out as in /usr/share.

Usage: share.py DIRECTORY. SOURCE_DATE_EPOCH sets the date of the pages.
"""

import sys
from argparse import ArgumentParser
from pathlib import Path

from argparse_manpage.manpage import Manpage

from regatta import __version__
from regatta.cli.arguments.grammar import node
from regatta.cli.registry import COMMANDS, module_of
from regatta.cli.subcommands.completion import script_for

# Where each shell looks for a script.
SCRIPTS = {
    "bash": "bash-completion/completions/regatta",
    "zsh": "zsh/site-functions/_regatta",
    "fish": "fish/vendor_completions.d/regatta.fish",
}


def page(parser: ArgumentParser, name: str, text: str) -> str:
    """Return the manual page of a command."""
    made = Manpage(parser, {"project_name": "regatta", "version": __version__, "description": text})  # type: ignore[no-untyped-call]
    made.prog, made.manual = name, "Regatta"
    text = str(made).replace(".SH COMMENTS\nexamples:\n", ".SH EXAMPLES\n")
    return text.replace(".SH COMMENTS\n", ".SH COMMANDS\n")


def main(directory: Path) -> None:
    """Write all files."""
    files = {path: script_for(shell) for shell, path in SCRIPTS.items()}
    files["man/man1/regatta.1"] = page(node(), "regatta", "a read-optimised key-value store")
    for name, text in COMMANDS.items():
        title = f"regatta-{name}"
        files[f"man/man1/{title}.1"] = page(module_of(name).parser(), title, text)
    for path, content in files.items():
        (directory / path).parent.mkdir(parents=True, exist_ok=True)
        (directory / path).write_text(content)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
