"""Unknown field names that REST must reject, because ignoring them would change the result.

They come from the command line, the Python client, etcd, Consul, Redis and other stores.
"""

import functools
import re
from typing import Any, NamedTuple

name_characters_max = 40
# Matches the words of a name in snake case, camel case or kebab case.
WORD = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")
# Trailing words that do not change which field is meant.
SUFFIXES = frozenset(
    ("text", "s", "sec", "secs", "second", "seconds", "ms", "millis", "milliseconds")
)
UNSET = (False, "", "0", "false")  # False equals 0
EMPTY: tuple[Any, ...] = (False, "", [], {})  # for fields that may hold data, where "0" is data
# Request metadata that clients and gateways add, spelled without underscores.
HARMLESS = re.compile(
    r"(api|access|auth|client|idempotency|license|subscription)key|(rate|time|retry)limit"
    r"|(request|trace|span|correlation|client)id|trace(parent|state)|useragent"
)


class Hint(NamedTuple):
    """What to use instead of a group of unknown names."""

    names: str  # separated by spaces; `ttl*` matches any name with a word that begins with ttl
    field: str = ""  # the equivalent field; the names are ignored if the request sets it
    advice: str = ""  # replaces "did you mean FIELD?"
    ignored: tuple[Any, ...] = UNSET  # values that would have no effect
    is_bound: bool = False  # if the field is set, the names are ignored only if they agree with it


TTL_NAMES = (
    "ttl* expir* ex px exat pxat exptime lease lease_id deadline lifetime lifespan time_to_live "
    "timeout duration max_age valid_for valid_until seconds ms"
)
IN_TXN = "conditions need a transaction: use /v1/kv/txn, or If-Match or If-None-Match with PUT"

TABLE = Hint("tables table_name bucket namespace collection db database", "table")
KEY = Hint("k key_name name path", "key")
TTL = Hint(TTL_NAMES, "ttl_ms", "did you mean ttl_ms, the TTL in milliseconds?")
PREVIOUS = Hint(
    "prev previous show_previous prev_kvs return_previous return_old return_values get", "prev_kv"
)
CONDITIONS = (
    Hint("nx xx absent not_exists only_if_absent create_only if_absent if_exists", advice=IN_TXN),
    # For these, 0 or false is a condition, too.
    Hint(
        "if if* cas when compare condition* expect* prev_exist prev_value prev_index revision rev "
        "mod_revision create_revision version acquire release overwrite",
        advice=IN_TXN,
        ignored=(),
    ),
)
PREFIX_NAMES = "prefix* recurse recursive pattern match"
PREFIX_ADVICE = "set key to the prefix, and range_end to the prefix with its last byte plus 1"
BOUNDS = (
    Hint("start from begin start_key key_start range_start start_at", "key", is_bound=True),
    Hint("end to stop until end_key key_end end_at", "range_end", is_bound=True),
    Hint(
        "all everything from_key",
        "range_end",
        "a range_end of one zero byte (AA==) selects all keys starting at key",
    ),
)
RANGE = (Hint(PREFIX_NAMES, "range_end", PREFIX_ADVICE, ignored=(False, "false")), *BOUNDS)
KEYS_ONLY = Hint("keys only_keys no_values", "keys_only")
LINEARIZABLE = (
    Hint("consistent consistent_read quorum strong", "linearizable"),
    Hint("consistency", "linearizable", ignored=("", "s", "stale", "serializable")),
    Hint("serializable", "linearizable", ignored=(True, "1", "true")),
)
ASCENDING = "keys are returned in ascending order"
NEXT_PAGE = (
    "to continue, set key to the last key that was returned, with a zero byte appended; or use "
    "GET /v1/tables/TABLE/keys, which has page tokens"
)
DRY_RUN = Hint("dry_run", advice="dry runs are not supported; omit it to run the request")

PUT = (
    *(TABLE, KEY, PREVIOUS, DRY_RUN),
    Hint("keep_ttl keepttl preserve_ttl ignore_lease", "keep_ttl"),
    TTL,
    Hint("v val data content body payload", "value", ignored=("",)),
    Hint("ignore_value", advice="a put replaces the value; to only renew a key, use /v1/kv/touch"),
    *CONDITIONS,
)
GET = (
    *(TABLE, KEY, *RANGE, KEYS_ONLY, *LINEARIZABLE),
    Hint("count only_count", "count_only"),
    Hint("n max max_keys max_results page_size per_page size first top", "limit"),
    Hint("since* after_revision", "min_mod_revision"),
    Hint("max_age", advice="send the header regatta-max-age, in seconds", ignored=()),
    Hint("min_revision", advice="send the header regatta-min-revision"),
    Hint("revers* desc descend* backward*", advice=ASCENDING),
    # 1 is etcd's ASCEND. It also equals true, so no name for the opposite order belongs here.
    Hint(
        "sort sort_order order direction",
        advice=ASCENDING,
        ignored=(*UNSET, "NONE", "ASCEND", "KEY", "ASC", "asc", "ascending", "forward", 1),
    ),
    Hint("sort_target sort_by order_by", advice=ASCENDING, ignored=(*UNSET, "KEY", "key")),
    Hint("asc ascending scan_index_forward", advice=ASCENDING, ignored=(True, "1", "true", "")),
    Hint(
        "offset skip cursor* after after_key start_after exclusive_start_key last_key marker "
        "continu* next next_key next_token next_page page_token next_page_token pagination*",
        advice=NEXT_PAGE,
    ),
    Hint("page page_number", advice=NEXT_PAGE, ignored=(*UNSET, 1, "1")),
)
REVISION_NAMES = "revision revison rev at at_revision as_of"
PAST = (
    Hint(REVISION_NAMES, "revision", "did you mean revision, or time_ms in Unix milliseconds?"),
    Hint("at_time as_of_time", "time_ms", "did you mean time_ms, in Unix milliseconds?"),
)
PAST_IN_OPERATION = Hint(
    REVISION_NAMES, advice="a transaction reads one revision; set revision or time_ms at its top"
)
DELETE = (
    *(TABLE, KEY, *RANGE, PREVIOUS, DRY_RUN, *CONDITIONS),
    Hint("limit", advice="a delete removes the whole range; choose a range_end"),
)
INCREMENT = "regatta.v1.IncrementRequest"
BY = Hint("delta amount value step add inc incr*", "by")
WHOLE_TABLES = "a reset empties whole tables; to delete keys, use /v1/kv/deleterange"
NAME = Hint("table table_name", "name")
FROM = Hint(
    "from since* after after_revision start start_revision from_time",
    advice="use from_revision, or from_time_ms in Unix milliseconds",
)
TO = Hint(
    "to until* before at revision rev end end_revision time to_time",
    advice="use to_revision, or to_time_ms in Unix milliseconds",
)
HISTORY_PAGE = (
    *(TABLE, KEY, FROM, TO, *RANGE, KEYS_ONLY),
    Hint("n max max_results page_size per_page size", "limit"),
    Hint("next_page_token next_token token cursor* offset page", "page_token"),
)

# Requests that reject every unknown field that is not HARMLESS.
STRICT = (
    "regatta.v1.RollbackRequest",
    "regatta.v1.SetRetentionRequest",
    "regatta.v1.CompactRequest",
    "regatta.v1.SetQuotaRequest",
)
# Fields that select everything if they are absent. An empty one is probably an unset variable.
NEVER_EMPTY = ("regatta.v1.RollbackRequest.key",)
# Fields whose names resemble those of unrelated fields, such as timeout_ms or schema_revision. Only
# a hint makes an unknown name mean one of them.
COMMON_WORDS = {
    "regatta.v1.RangeRequest": ("revision", "time_ms", "hold"),
    "regatta.v1.TxnRequest": ("revision", "time_ms"),
}

# Keyed by the full name of the request type. The first matching hint wins.
HINTS: dict[str, tuple[Hint, ...]] = {
    "regatta.v1.PutRequest": PUT,
    "mvcc.v1.RequestOp.Put": PUT,
    "regatta.v1.RangeRequest": (*GET, *PAST),
    "mvcc.v1.RequestOp.Range": (*GET, PAST_IN_OPERATION),
    "regatta.v1.DeleteRangeRequest": DELETE,
    "mvcc.v1.RequestOp.DeleteRange": DELETE,
    "regatta.v1.TouchRequest": (
        Hint("add_ttl", "add_ttl_ms", "set add_ttl_ms instead of ttl_ms"),
        *(TABLE, KEY, TTL, *RANGE),
        Hint("token", "create_revision"),
        *CONDITIONS,
    ),
    INCREMENT: (
        *(TABLE, KEY),
        BY,
        Hint("dec decr* subtract", advice="use a negative number for by"),
        TTL,
        Hint("initial default", advice="a missing key counts as 0"),
        *CONDITIONS,
    ),
    "regatta.v1.WatchRequest": (
        Hint(
            "since* after after_revision start_revision from_revision revision rev index "
            "wait_index offset",
            "since_revision",
        ),
        Hint("position cursor last_event_id resume*", "resume_token"),
        Hint("from start", advice="use since_revision for a revision, or key for the first key"),
        Hint(
            PREFIX_NAMES,
            "range_end",
            "use prefix (base64) or prefix_text instead of key",
            (False, "false"),
        ),
        *(TABLE, KEY, *BOUNDS, KEYS_ONLY, *LINEARIZABLE),
        Hint("initial initial_state snapshot send_initial_events with_state", "state"),
        Hint("newest latest latest_only", "newest_only"),
        Hint("progress progress_notify progress_interval heartbeat", "progress_interval_ms"),
        Hint("prev previous prev_kvs with_previous", "prev_kv"),
        Hint("filter filters", advice="a watch sends all changes of the selected keys"),
    ),
    "regatta.v1.TxnRequest": (
        TABLE,
        Hint("if when compares comparisons condition conditions", "compare"),
        Hint("then ops operations", "success"),
        Hint("else otherwise", "failure"),
        *PAST,
    ),
    "regatta.v1.ChangesRequest": HISTORY_PAGE,
    "regatta.v1.DiffRequest": HISTORY_PAGE,
    "regatta.v1.RollbackRequest": (TABLE, KEY, TO, *RANGE),
    "regatta.v1.ProtectRequest": (TABLE, *RANGE),
    "regatta.v1.HistoryStatusRequest": (NAME,),
    "regatta.v1.SetRetentionRequest": (
        NAME,
        Hint("retention", "retention_ms", "did you mean retention_ms, in milliseconds?"),
        Hint("default", "use_default"),
    ),
    "regatta.v1.CompactRequest": (NAME, DRY_RUN, PAST[0]._replace(names="before rev at"), PAST[1]),
    "regatta.v1.UndeleteTableRequest": (NAME, DRY_RUN),
    "regatta.v1.SetQuotaRequest": (
        NAME,
        Hint("bytes size quota_bytes", "max_bytes"),
        Hint("keys quota_keys", "max_keys"),
    ),
    "regatta.v1.QuotasRequest": (NAME,),
    "regatta.v1.RefillTableRequest": (NAME, DRY_RUN),
    "mvcc.v1.RequestOp": (
        Hint("put set", "request_put"),
        Hint("get range scan", "request_range"),
        Hint("del delete delete_range", "request_delete_range"),
    ),
    "mvcc.v1.Compare": (
        *(KEY, *RANGE),
        Hint("revision rev version", "mod_revision", ignored=()),
        Hint("op operator how", "result"),
    ),
    "regatta.v1.CreateTableRequest": (NAME,),
    "regatta.v1.DeleteTableRequest": (NAME, DRY_RUN),
    "regatta.v1.RaiseRevisionRequest": (NAME, DRY_RUN),
    "regatta.v1.HashRequest": (TABLE, Hint("name", "table")),
    "regatta.v1.ResetRequest": (
        TABLE,
        Hint("name", "table"),
        Hint("key prefix", advice=WHOLE_TABLES),
        Hint("member node node_id id", "member_id"),
        DRY_RUN,
    ),
}


def hint_for(request: str, name: str, value: Any) -> Hint | None:
    """Return the hint for an unknown *name* in a *request*, or None if it can be ignored."""
    if len(name) > name_characters_max:
        return None
    words = words_of(name)
    if _matches(words, _all_names(request)):
        hint = next(hint for hint in HINTS[request] if _matches(words, hint.names))
        return None if value in hint.ignored else hint
    # Without `by` an increment adds 0, so any other number is probably meant for it.
    is_number = isinstance(value, int | str) and str(value).lstrip("-").isdecimal()
    return BY if request == INCREMENT and is_number and value not in UNSET else None


def is_listed(request: str, name: str) -> bool:
    """Return whether a name is known to be harmless, or has a hint that decides whether it is."""
    if len(name) > name_characters_max:
        return False
    return is_harmless(name) or _matches(words_of(name), _all_names(request))


def is_harmless(name: str) -> bool:
    """Return whether a name only describes the request."""
    return len(name) <= name_characters_max and bool(HARMLESS.fullmatch("".join(words_of(name))))


def words_of(name: str) -> list[str]:
    """Return the words of a name in lower case, without a trailing unit or `text`."""
    words = [word.lower() for word in WORD.findall(name)]
    return words[:-1] if len(words) > 1 and words[-1] in SUFFIXES else words


def _matches(words: list[str], names: str) -> bool:
    whole, stems = _patterns(names)
    return "".join(words) in whole or any(word.startswith(stems) for word in words)


@functools.cache
def _all_names(request: str) -> str:
    return " ".join(hint.names for hint in HINTS.get(request, ()))


@functools.cache
def _patterns(names: str) -> tuple[frozenset[str], tuple[str, ...]]:
    """Return the exact names without underscores, and the word prefixes."""
    listed = names.replace("_", "").split()
    return frozenset(listed), tuple(name[:-1] for name in listed if name.endswith("*"))
