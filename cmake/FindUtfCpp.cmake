# Finds the headers of utfcpp 3 or 4; gives UtfCpp::headers. Users of peerq do not need them. Its own package
# file is missing on some systems, and the name of its target depends on the version.
find_path(UTFCPP_INCLUDE_DIR utf8/unchecked.h PATH_SUFFIXES utf8cpp)
include(FindPackageHandleStandardArgs)
find_package_handle_standard_args(UtfCpp REQUIRED_VARS UTFCPP_INCLUDE_DIR)
if(UtfCpp_FOUND AND NOT TARGET UtfCpp::headers)
  add_library(UtfCpp::headers INTERFACE IMPORTED)
  set_target_properties(UtfCpp::headers PROPERTIES INTERFACE_INCLUDE_DIRECTORIES "${UTFCPP_INCLUDE_DIR}")
endif()
mark_as_advanced(UTFCPP_INCLUDE_DIR)
