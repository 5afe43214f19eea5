#pragma once
// For a thread that has to be left running, although the application may unload peerq next.

#include <dlfcn.h>

namespace peerq::os {

/// From now on, `dlclose` does not unload the shared object that contains the caller.
inline void keep_library_loaded() noexcept {
  static const char inside = 0;
  Dl_info object{};
  if (::dladdr(&inside, &object) == 0) return;
  // The handle is never closed. This fails for the main program, which is never unloaded.
  if (::dlopen(object.dli_fname, RTLD_LAZY | RTLD_NOLOAD) == nullptr) ::dlerror();
}

}  // namespace peerq::os
