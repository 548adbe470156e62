"""Settings from environment variables: REGATTA_RAFT_ADDRESS, RAFT_ADDRESS or RAFT.ADDRESS.

Empty variables count as unset. Lists are separated by commas or whitespace. key=value pairs are
written one per line, or separated by whitespace if the value has no line break.
"""

from collections.abc import Iterator, Mapping

from regatta.config.flags import Flag, FlagInput, Flags, Source, nearest

prefix = "REGATTA_"
clients_prefix = "REGATTA_CLIENT_"  # prefix of the variables for client commands
# Other programs use these names too, so only the prefixed form is read.
common_names = ("CONFIG",)
# These are read, but an invalid value may be intended for another program.
shared_names = ("LOG_LEVEL", "DEV_MODE", "CORE_DUMPS")
# Minimum similarity for an unknown REGATTA_ variable to count as a typo. Container platforms also
# set variables with this prefix, such as REGATTA_SERVICE_HOST for a service named regatta.
typo_cutoff = 0.85
# Variables that replace a flag's default. An image sets them without overriding its users' files.
DEFAULT_VARIABLES = {"rest.address": "REGATTA_DEFAULT_REST_ADDRESS"}


def read_environment(flags: Flags, environment: Mapping[str, str]) -> tuple[Source, list[str]]:
    """Return the settings in *environment*, and a warning for each name that looks misspelt."""
    source = source_of(flags, environment, "the environment")
    names = {name for flag in flags.by_name.values() for name in names_of(flag)}
    names.update(DEFAULT_VARIABLES.values())
    warnings = [*doubles(flags, environment, "the environment")]
    for name in sorted(environment):
        if name.startswith("\ufeff") and name[1:] in names:
            warnings.append(f"{name[1:]} in the environment is ignored: its name starts with a "
                            "byte-order mark from the file it was loaded from")  # fmt: skip
        if name.startswith(prefix) and name not in names and not name.startswith(clients_prefix):
            near = nearest(name, names, cutoff=typo_cutoff)
            if near:
                warnings.append(f"{name} in the environment is unknown: did you mean {near}?")
    return source, warnings


def read_defaults(environment: Mapping[str, str]) -> Source:
    """Return the defaults that *environment* replaces: the source with the lowest precedence."""
    return {
        flag: FlagInput([environment[name]], f"{name} in the environment", is_default=True)
        for flag, name in DEFAULT_VARIABLES.items()
        if environment.get(name)
    }


def source_of(flags: Flags, variables: Mapping[str, str], place: str) -> Source:
    """Return the settings in *variables*. *place* names their source in errors."""
    source: dict[str, FlagInput] = {}
    for flag in flags.by_name.values():
        for name in names_of(flag):
            text = variables.get(name, "")
            texts = flag.kind.split(text) if flag.kind.repeatable else [text]
            if any(texts):
                source[flag.name] = FlagInput(texts, f"{name} in {place}", advice_on(name))
                break
    return source


def doubles(flags: Flags, variables: Mapping[str, str], place: str) -> Iterator[str]:
    """Yield a warning for each variable that another variable for the same setting overrides."""
    for flag in flags.by_name.values():
        first, *others = [name for name in names_of(flag) if variables.get(name, "").strip()] or [
            ""
        ]
        for name in others:
            if variables[name].strip() != variables[first].strip() and name not in shared_names:
                yield f"{name} in {place} is ignored: {first} overrides it"


def advice_on(name: str) -> str:
    """Return advice on overriding a variable that may be intended for another program."""
    if name not in shared_names:
        return ""
    return f"If it is intended for another program, set {prefix}{name}, which takes precedence."


def names_of(flag: Flag) -> list[str]:
    """Return the variable names for a flag, in order of precedence."""
    dotted = flag.name.upper()
    plain = dotted.replace(".", "_").replace("-", "_")
    shorter = [] if plain in common_names else [plain, dotted]
    return list(dict.fromkeys([prefix + plain, *shorter]))
