"""What the package needs of `typing` at run time. That module is slow to import."""

__all__ = ["Any", "Generic", "NoReturn", "P", "Self", "SupportsIndex", "T", "TYPE_CHECKING"]

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Any, Generic, NoReturn, ParamSpec, SupportsIndex, TypeVar

    from typing_extensions import Self

    P = ParamSpec("P")
    T = TypeVar("T")
else:
    Any = NoReturn = P = Self = SupportsIndex = T = object

    class Generic:
        def __class_getitem__(cls, parameters: object) -> type:
            return cls
