"""The programs in the client's README."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[3]
CLIENT = ROOT / "clients/python"
README = (CLIENT / "README.md").read_text()
BLOCK = r"((?:(?!```).*\n)*)```\n"
EXAMPLES = re.findall(rf"```python\n{BLOCK}```text\n{BLOCK}", README)  # code, and its output
FILES = dict(re.findall(rf"`(\w+\.py)`:\n\n```python\n{BLOCK}", README))  # code, by file name
