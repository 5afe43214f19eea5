// Usage: loader PLUGIN FUNCTION. Calls a function of plugin.cpp, and unloads the plugin at once. A thread
// that still runs the plugin's code then crashes the process. This program does not link peerq.

#include <dlfcn.h>
#include <sched.h>

#include <atomic>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <iterator>
#include <string_view>

#include "support/eventually.hpp"
#include "support/temporary_directory.hpp"

namespace {

std::atomic<bool> has_look_up_begun{false};
std::atomic<bool> may_look_up_end{false};

void require(bool holds, const char* problem) {
  if (holds) return;
  std::fprintf(stderr, "FAILED: %s\n", problem);
  std::_Exit(1);
}

class LoadedPlugin {
 public:
  explicit LoadedPlugin(const char* path) : handle_(::dlopen(path, RTLD_NOW)) {
    require(handle_ != nullptr, ::dlerror());
  }
  ~LoadedPlugin() { ::dlclose(handle_); }
  LoadedPlugin(const LoadedPlugin&) = delete;
  LoadedPlugin& operator=(const LoadedPlugin&) = delete;

  template <class... Arguments>
  void call(const char* name, Arguments... arguments) const {
    void* const function = ::dlsym(handle_, name);
    require(function != nullptr, ::dlerror());
    reinterpret_cast<void (*)(Arguments...)>(function)(arguments...);
  }

 private:
  void* const handle_;
};

/// On one core, a thread that wakes the closing one is usually preempted before it can exit.
void use_one_core() {
  cpu_set_t cores{};
  CPU_SET(static_cast<std::size_t>(::sched_getcpu()), &cores);
  require(::sched_setaffinity(0, sizeof cores, &cores) == 0, "cannot choose a core");
}

void await_other_threads() {
  const auto is_alone = [] {
    return std::distance(std::filesystem::directory_iterator("/proc/self/task"), {}) == 1;
  };
  require(peerq::test::eventually(is_alone), "a thread of the plugin is left");
}

void hang_in_look_up() {
  has_look_up_begun = true;
  may_look_up_end.wait(false);
}

void unload_during_look_up(const char* plugin, const char* directory) {
  LoadedPlugin(plugin).call("use_hanging_name", directory, hang_in_look_up);
  require(has_look_up_begun, "no name was looked up");
  may_look_up_end = true;
  may_look_up_end.notify_all();
  await_other_threads();
}

void unload_repeatedly(const char* plugin, const char* function, const char* directory) {
  for (int round = 0; round < 10; ++round) {
    LoadedPlugin(plugin).call(function, directory);
    require(::dlopen(plugin, RTLD_NOW | RTLD_NOLOAD) == nullptr, "dlclose has not unloaded the plugin");
    await_other_threads();
  }
}

}  // namespace

int main(int count, char** arguments) {
  if (count != 3) return 2;
  const peerq::test::TemporaryDirectory directory;
  use_one_core();
  if (std::string_view(arguments[2]) == "use_hanging_name") {
    unload_during_look_up(arguments[1], directory.path().c_str());
  } else {
    unload_repeatedly(arguments[1], arguments[2], directory.path().c_str());
  }
}
