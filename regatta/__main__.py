"""`python -m regatta` is the same as `regatta`."""

from regatta.cli.main import entry

if __name__ == "__main__":
    entry()
