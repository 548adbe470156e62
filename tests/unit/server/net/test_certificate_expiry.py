"""The validity period of the certificate that a port serves."""

import asyncio
import logging
import re
import ssl
import time
from pathlib import Path

import pytest

from regatta.server.net import tls_context, validity
from regatta.server.net.certificate_expiry import DAY_S, Expiry
from testing.daemon import Certificate


@pytest.mark.parametrize(
    ("begins_in_days", "ends_in_days", "warning"),
    [
        (-90, 31, None),
        (-90, 29.5, "expires on .*, in 29 days: replace the certificate"),
        (-90, -1, "expired on .*, and clients reject it: replace the certificate"),
        (1, 90, "is not valid before .*, and clients reject it until then"),
    ],
)
def test_expiring_or_invalid_certificate_causes_warning(
    tmp_path: Path,
    caplog: pytest.LogCaptureFixture,
    begins_in_days: float,
    ends_in_days: float,
    warning: str | None,
) -> None:
    begun_s = int(time.time())
    made = Certificate.make(tmp_path, begins_in_days, ends_in_days)
    context = tls_context(made.certificate_path, made.key_path)
    expiry = Expiry(context, made.certificate_path, logging.getLogger("test"))

    async def scenario() -> None:
        watching = asyncio.create_task(expiry.watch())
        await asyncio.sleep(0)
        watching.cancel()

    asyncio.run(scenario())
    assert begun_s <= expiry.end_s - ends_in_days * DAY_S <= time.time()
    if warning is None:
        assert not caplog.messages
    else:
        (line,) = caplog.messages
        assert line.startswith(f"the certificate {made.certificate_path} ")
        assert re.search(warning, line)


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_validity_is_found_with_every_tls_version(tmp_path: Path, version: ssl.TLSVersion) -> None:
    begun_s = int(time.time())
    made = Certificate.make(tmp_path, -1, 10)
    context = tls_context(made.certificate_path, made.key_path)
    context.minimum_version = context.maximum_version = version
    assert begun_s <= validity(context).end_s - 10 * DAY_S <= time.time()
