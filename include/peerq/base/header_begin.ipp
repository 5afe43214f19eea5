// The first include of every public header that declares something; header_end.ipp is its last. Between
// them, common macros of other libraries are suspended, also for the headers that peerq includes.
// Neither file has an include guard, because the pairs nest.

// Before the macros are saved: libstdc++ removes `min` and `max` when it is first included, and relies on
// their staying removed.
#include "peerq/base/platform.hpp"

// Qt
#pragma push_macro("emit")
#undef emit
#pragma push_macro("foreach")
#undef foreach
#pragma push_macro("forever")
#undef forever
#pragma push_macro("signals")
#undef signals
#pragma push_macro("slots")
#undef slots

// Code that comes from Windows
#pragma push_macro("far")
#undef far
#pragma push_macro("interface")
#undef interface
#pragma push_macro("max")
#undef max
#pragma push_macro("min")
#undef min
#pragma push_macro("near")
#undef near
#pragma push_macro("small")
#undef small

// Unreal Engine and Apple's AssertMacros.h
#pragma push_macro("check")
#undef check
#pragma push_macro("ensure")
#undef ensure
#pragma push_macro("require")
#undef require
#pragma push_macro("verify")
#undef verify

// Xlib
#pragma push_macro("Always")
#undef Always
#pragma push_macro("Bool")
#undef Bool
#pragma push_macro("False")
#undef False
#pragma push_macro("None")
#undef None
#pragma push_macro("Status")
#undef Status
#pragma push_macro("Success")
#undef Success
#pragma push_macro("True")
#undef True

// curses
#pragma push_macro("clear")
#undef clear
#pragma push_macro("erase")
#undef erase
#pragma push_macro("lines")
#undef lines
#pragma push_macro("move")
#undef move
#pragma push_macro("refresh")
#undef refresh
#pragma push_macro("timeout")
#undef timeout
