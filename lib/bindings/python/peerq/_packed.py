"""Reads the packed form of a message's fields, which include/peerq.h describes."""

from __future__ import annotations

from ._native import decode, field_names

_PERCENT = ord("%")


def _unescape(text: bytes) -> bytes:
    return text.replace(b"%00", b"\0").replace(b"%26", b"&").replace(b"%3D", b"=").replace(b"%25", b"%")


def packed_field(packed: bytes, name: bytes) -> bytes:
    """An absent field is empty."""
    value = packed.partition(b"&" + name + b"=")[2].partition(b"&")[0]
    return _unescape(value) if _PERCENT in value else value


def packed_items(packed: bytes, name: bytes) -> list[bytes]:
    """Returns the packed fields of each item of a list."""
    return [packed_part(rest, name) for rest in packed.split(b"&" + name + b"=")[1:]]


def packed_part(packed: bytes, name: bytes) -> bytes:
    """Returns the fields that are called NAME.KEY, under the names KEY."""
    return b"".join([b"&" + rest.partition(b"&")[0] for rest in packed.split(b"&" + name + b".")[1:]])


def unpack(packed: bytes) -> dict[str, bytes]:
    words = packed.replace(b"=", b"&").split(b"&")
    if _PERCENT in packed:
        words = [_unescape(word) if _PERCENT in word else word for word in words]
    return dict(zip(field_names(*words[1::2]), words[2::2]))


def unpack_as_text(packed: bytes) -> dict[str, str]:
    text = decode(packed)
    if "%" in text:
        return {name: decode(value) for name, value in unpack(packed).items()}
    fields = {}
    for field in text.split("&")[1:]:
        name, _, value = field.partition("=")
        fields[name] = value
    return fields
