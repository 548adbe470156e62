"""Detects stray characters that editors, web pages and other programs leave in plain text."""

import os
import re

QUOTES = re.compile(r"""(["'`]).*\1""", re.DOTALL)
# Typographic quotes of any language, which word processors and chat apps substitute for " and '.
CURLY_QUOTE = re.compile("[\u2018-\u201f\u2032\u2033\u00ab\u00bb\u2039\u203a]")
DASH = re.compile("[\u2010-\u2015\u2212]")
BLANK = re.compile("[\u00a0\u2000-\u200f\u202f\u2060\u3000\ufeff]")  # including zero-width ones
WIDE = re.compile("[\uff01-\uff5e]")
# $HOME, ${HOME}, $(HOME) in Kubernetes, %HOME% in Windows, {{ .Values.home }} in Helm.
VARIABLE = re.compile(r"\$[A-Za-z_]\w*|\$\{[^}]*\}?|\$\([^)]*\)?|%[A-Za-z_]\w*%|\{\{.*")
# Properties files and `docker run --env-file` files allow only full-line comments.
COMMENT = re.compile(r"(?:^|[\s,])#(?:[\s,]|$)")
# Lists and maps as JSON and Go print them. An IPv6 address in brackets differs by its colons.
BRACKETS = re.compile(r"\[[^:]*\]|[\[{]\s*[\"'].*[\]}]|map\[.*\]", re.DOTALL)
NO_SPACE = re.compile(r"(?:- )?[\w.-]+:[^\s/]")


def quotes_around(text: str) -> str:
    """Describe the quotes around a value, to follow "it contains"; empty if there are none."""
    if len(text) > 1 and QUOTES.fullmatch(text):
        return "enclosing quotes, which only a shell removes"
    return "enclosing typographic quotes" if CURLY_QUOTE.search(text[:1] + text[-1:]) else ""


def slip_in(text: str) -> str:
    """Describe a likely mistake in a value, to follow "it contains"; empty if there is none."""
    if found := quotes_around(text):
        return found
    if BRACKETS.fullmatch(text):
        return "enclosing brackets (write lists as one,two)"
    if COMMENT.search(text):
        return "a #, which does not start a comment here"
    if variable := VARIABLE.search(text):
        return f"{variable[0]}, which is not expanded here"
    blank = BLANK.search(text)
    return f"a special space character (U+{ord(blank[0]):04X})" if blank else ""


def reason_for(text: str) -> str:
    """Describe why a value may be invalid, to follow "it contains"; empty if unknown."""
    if slip := slip_in(text):
        return slip
    if dash := DASH.search(text):
        return f"the dash {dash[0]}, which is not a hyphen"
    if wide := WIDE.search(text):
        return f"the full-width character {wide[0]}, as typed by Chinese and Japanese input methods"
    if text.startswith("~/"):
        return "a ~, but this user has no home directory"
    try:
        os.fsencode(text)
    except UnicodeEncodeError:
        return "characters that the locale cannot encode: set LC_ALL=C.UTF-8"
    return ""


def slip_on(line: str) -> str:
    """Return the likely cause of a syntax error on a line of a file; empty if unknown."""
    if quote := CURLY_QUOTE.search(line):
        return f"{quote[0]} is not a valid quote character"
    if blank := BLANK.search(line):
        return f"the line contains a special space character (U+{ord(blank[0]):04X})"
    if line.startswith("```"):
        return "``` is a Markdown code fence, probably copied from a web page"
    if line.lstrip().startswith(("//", "/*")):
        return "this comment syntax is not supported"
    return "a colon needs a space after it" if NO_SPACE.match(line.strip()) else ""
