"""Validates the history.* flags."""

from regatta.base import limits
from regatta.config.flags import Values
from regatta.config.settings import HistorySettings
from regatta.config.usage import usage_error


def history_settings(values: Values) -> HistorySettings:
    """Return the validated history.* flags."""
    if not 0 <= values["history.retention"] <= limits.history_retention_s_max:
        raise usage_error(
            f"{values.place('history.retention')} must be between 0 and 100 years",
            "Use a duration such as 24h or 7d, or off for no history.",
        )
    if values["history.max-bytes"] < limits.history_bytes_min:
        raise usage_error(
            f"{values.place('history.max-bytes')} must be at least 1MiB, which long scans need",
            "To keep no history, pass --history.retention=off.",
        )
    return HistorySettings(values["history.retention"], values["history.max-bytes"])
