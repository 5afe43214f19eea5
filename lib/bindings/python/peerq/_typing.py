"""What the package needs of `typing` at run time. That module is slow to import."""

__all__ = ["Generic", "P", "T", "TYPE_CHECKING"]

TYPE_CHECKING = False

if TYPE_CHECKING:
    from typing import Generic, ParamSpec, TypeVar

    P = ParamSpec("P")
    T = TypeVar("T")
else:
    P = T = object

    class Generic:
        def __class_getitem__(cls, parameters: object) -> type:
            return cls
