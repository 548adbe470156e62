"""Parses the node address lists of --address, REGATTA_CLIENT_ADDRESS and contexts."""

from regatta_client.address import split

PLAINTEXT = ("http://", "unix:")


def urls_in(text: str) -> list[str]:
    """Return the distinct URLs in a list, without validating them."""
    return list(dict.fromkeys(map(url_of, split(text))))


def url_of(address: str) -> str:
    """Return an address as a URL with a lowercase scheme; host:port implies https."""
    scheme, colon, place = address.partition(":/")
    return f"{scheme.lower()}{colon}{place}" if colon else f"https://{address}"
