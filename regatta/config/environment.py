"""Settings from environment variables: REGATTA_RAFT_ADDRESS, RAFT_ADDRESS or RAFT.ADDRESS.

Empty variables count as not set. Lists are separated by commas or white space; key=value pairs
stand one a line, or are separated by white space where there is no line break.
"""

from collections.abc import Iterator, Mapping

from regatta.config.flags import Flag, Flags, Given, Source, nearest

prefix = "REGATTA_"
clients_prefix = "REGATTA_CLIENT_"  # of variables for commands that ask a node
# Other programs read a variable of this name too, so that only the long form is ours.
common_names = ("CONFIG",)
# They read these as well, so that what is wrong there may not be meant for us.
shared_names = ("LOG_LEVEL", "DEV_MODE", "CORE_DUMPS")
# How near a variable with our prefix must come to be taken for a typo. Container
# platforms set others with that prefix, such as REGATTA_SERVICE_HOST for a service named so.
typo_cutoff = 0.85


def read_environment(flags: Flags, environment: Mapping[str, str]) -> tuple[Source, list[str]]:
    """Return what *environment* gives, and a warning for each name that looks misspelt."""
    source = source_of(flags, environment, "the environment")
    names = {name for flag in flags.by_name.values() for name in names_of(flag)}
    warnings = [*doubles(flags, environment, "the environment")]
    for name in sorted(environment):
        if name.startswith("\ufeff") and name[1:] in names:
            warnings.append(f"{name[1:]} in the environment does not count: a byte-order mark is "
                            "before it, from the file that it was read from")  # fmt: skip
        if name.startswith(prefix) and name not in names and not name.startswith(clients_prefix):
            near = nearest(name, names, cutoff=typo_cutoff)
            if near:
                warnings.append(f"{name} in the environment is unknown: did you mean {near}?")
    return source, warnings


def source_of(flags: Flags, variables: Mapping[str, str], place: str) -> Source:
    """Return what *variables* give; *place* names them in errors."""
    source: dict[str, Given] = {}
    for flag in flags.by_name.values():
        for name in names_of(flag):
            text = variables.get(name, "")
            texts = flag.kind.split(text) if flag.kind.repeatable else [text]
            if any(texts):
                source[flag.name] = Given(texts, f"{name} in {place}", advice_on(name))
                break
    return source


def doubles(flags: Flags, variables: Mapping[str, str], place: str) -> Iterator[str]:
    """Yield a warning for each variable that another one of the same setting overrules."""
    for flag in flags.by_name.values():
        first, *others = [name for name in names_of(flag) if variables.get(name, "").strip()] or [
            ""
        ]
        for name in others:
            if variables[name].strip() != variables[first].strip() and name not in shared_names:
                yield f"{name} in {place} does not count: {first} says otherwise"


def advice_on(name: str) -> str:
    """Return how to be free of a variable that is meant for another program."""
    if name not in shared_names:
        return ""
    return f"If it is another program's, set {prefix}{name}, which counts more."


def names_of(flag: Flag) -> list[str]:
    """Return the names of a flag's variable, in their order of precedence."""
    dotted = flag.name.upper()
    plain = dotted.replace(".", "_").replace("-", "_")
    shorter = [] if plain in common_names else [plain, dotted]
    return list(dict.fromkeys([prefix + plain, *shorter]))
