"""Hides the password in an address or a broker URL."""

from __future__ import annotations

import re

# A URL can begin with the name of the kombu transport, whose colon does not start a password.
_IN_LOGIN = re.compile(r"^(\s*(?:peerq\.celery[:.]Transport\+)?(?:[\w+]+://)*[^:/]*:)"
                       r"(?!//|Transport\+).*(?=@)", re.S)
_IN_QUERY = re.compile(r"([?&]password=)[^&]*")


def hide_password(url: str, mask: str = "**") -> str:
    for pattern in (_IN_QUERY, _IN_LOGIN):
        url = pattern.sub(lambda found: found[1] + mask, url)
    return url
