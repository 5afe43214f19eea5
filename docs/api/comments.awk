# Prepares a public header for Doxygen, so that the headers need none of its commands.
#
#   the comment at the top of the file                describes the file
#   a plain comment between the members of a class    is the heading of the members that follow
#   **Errors**, **Thread** and **Durable**            begin a line
#   an indented paragraph                             is code
#   the list of errors                                describes the values of errc

function close_group() {
  if (in_group) print "/// @}"
  in_group = 0
}

FNR == 1 { at_top = 1 }
at_top && /^#pragma once/ { next }
at_top && /^\/\/( |$)/ {
  if (!has_file) print "/// @file"
  has_file = 1
  print "/" $0
  next
}
at_top { at_top = 0; if (has_file) print "" }

/^(class|struct) .*\{$/ { is_public = 1 }
/^ public:/ { is_public = 1 }
/^ (private|protected):|^\};/ { close_group(); is_public = 0 }

is_public && /^  \/\/ / && !/NOLINT/ && (in_heading || previous == "") {
  text = substr($0, 6)
  if (!in_heading) {
    close_group()
    end = match(text, /[.:]( |$)/) ? RSTART : length(text) + 1
    print "/// @name " substr(text, 1, end - 1)
    text = substr(text, end + 2)
  }
  in_heading = 1
  print "/// " text
  next
}
in_heading { print "/// @{\n"; in_heading = 0; in_group = 1 }

# What only keeps mistakes from compiling.
/PointerPair.* = delete;/ { next }
/QueueCalls(<T>)?::/ { next }
/^class / { sub(/ : private detail::[A-Za-z_:<>]+/, "") }

# The topics at the top of peerq.h.
/^ \* [A-Z][a-z]+  +[A-Z]/ { $0 = " *\n * **" $2 "**" substr($0, length($2) + 4) }

/^  X\([a-z_]+, (no|yes|unknown), "/ {
  split($0, word, /[(,]/)
  split($0, quoted, "\"")
  errors = errors word[2] ", ///< " toupper(substr(quoted[2], 1, 1)) substr(quoted[2], 2) ".\n"
}
/^  PEERQ_ERRORS\(PEERQ_X\)/ { printf "%s", errors; next }

/^ *\/\/\// {
  is_code = $0 ~ /\/\/\/   / && (was_blank || is_code)
  was_blank = $0 ~ /\/\/\/$/
  if (is_code) sub(/\/\/\//, "///  ")
  gsub(/\*\*(Errors|Thread|Durable)\*\*/, "@n &")
}

{ print; previous = $0 }
