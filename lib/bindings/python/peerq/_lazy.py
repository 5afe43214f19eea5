"""The names of _views.py and _monitoring.py, which are loaded at the first use of one."""

from ._typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._monitoring import *  # noqa: F401, F403
    from ._statistics import *  # noqa: F401, F403
    from ._views import *  # noqa: F401, F403
else:
    def __getattr__(name: str) -> object:
        if name.startswith("_"):  # Tools such as `inspect` probe every module for these.
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        from . import _monitoring, _views

        globals()[name] = getattr(_views if hasattr(_views, name) else _monitoring, name)
        return globals()[name]
