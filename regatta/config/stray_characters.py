"""What editors, web pages and other programs leave in a text that a person wants to be plain."""

import os
import re

QUOTES = re.compile(r"""(["'`]).*\1""", re.DOTALL)
# Those of all languages, as word processors and chats put them in place of " and '.
CURLY_QUOTE = re.compile("[\u2018-\u201f\u2032\u2033\u00ab\u00bb\u2039\u203a]")
DASH = re.compile("[\u2010-\u2015\u2212]")
BLANK = re.compile("[\u00a0\u2000-\u200f\u202f\u2060\u3000\ufeff]")  # some without a width
WIDE = re.compile("[\uff01-\uff5e]")
# $HOME, ${HOME}, $(HOME) of Kubernetes, %HOME% of Windows, {{ .Values.home }} of Helm.
VARIABLE = re.compile(r"\$[A-Za-z_]\w*|\$\{[^}]*\}?|\$\([^)]*\)?|%[A-Za-z_]\w*%|\{\{.*")
# Properties, and files for `docker run --env-file`, have comments on lines of their own only.
COMMENT = re.compile(r"(?:^|[\s,])#(?:[\s,]|$)")
# As JSON and Go print lists and maps; an IPv6 address has colons.
BRACKETS = re.compile(r"\[[^:]*\]|[\[{]\s*[\"'].*[\]}]|map\[.*\]", re.DOTALL)
NO_SPACE = re.compile(r"(?:- )?[\w.-]+:[^\s/]")


def quotes_around(text: str) -> str:
    """Return that a value has quotes around it, to follow "it has"; empty if it has none."""
    if len(text) > 1 and QUOTES.fullmatch(text):
        return "quotes around it, which only a shell removes"
    return "typographic quotes around it" if CURLY_QUOTE.search(text[:1] + text[-1:]) else ""


def slip_in(text: str) -> str:
    """Return what is odd about a value, to follow "it has"; empty if nothing is."""
    if found := quotes_around(text):
        return found
    if BRACKETS.fullmatch(text):
        return "brackets around it, and lists are written one,two"
    if COMMENT.search(text):
        return "a # in it, which begins no comment there"
    if variable := VARIABLE.search(text):
        return f"{variable[0]} in it, which is not replaced here"
    blank = BLANK.search(text)
    return f"a special space in it (U+{ord(blank[0]):04X})" if blank else ""


def reason_for(text: str) -> str:
    """Return why a value may be none, to follow "it has"; empty if that can't be told."""
    if slip := slip_in(text):
        return slip
    if dash := DASH.search(text):
        return f"the dash {dash[0]} in it, which is no hyphen"
    if wide := WIDE.search(text):
        return f"{wide[0]} in it, as input methods for Chinese and Japanese write it"
    if text.startswith("~/"):
        return "a ~ in it, and this user has no home directory"
    try:
        os.fsencode(text)
    except UnicodeEncodeError:
        return "letters that the locale lacks: set LC_ALL=C.UTF-8"
    return ""


def slip_on(line: str) -> str:
    """Return what may be wrong on a line that has not its file's form; empty if nothing is."""
    if quote := CURLY_QUOTE.search(line):
        return f"{quote[0]} is no quote there"
    if blank := BLANK.search(line):
        return f"it has a special space (U+{ord(blank[0]):04X})"
    if line.startswith("```"):
        return "``` is no part of it, but of the page that it was copied from"
    if line.lstrip().startswith(("//", "/*")):
        return "it has no comments of this kind"
    return "a colon needs a space after it" if NO_SPACE.match(line.strip()) else ""
