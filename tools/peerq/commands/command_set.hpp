#pragma once
// The frame of the commands: their arguments, and what they need before they can run.

#include <memory>

#include "tools/peerq/commands/queue_command.hpp"

namespace peerq::tool {

/// Adds commands whose options are parsed into one `Arguments`. The parameters of a command's function say
/// what is prepared for it: nothing, a connection, or also the queue that its first argument names.
template <class Arguments>
struct CommandSet {
  CLI::App* operator()(const char* name, const char* description,
                       void (*run)(const Common&, const Arguments&)) const {
    return parent.add_subcommand(name, description)->callback([*this, run] { run(common, *wanted); });
  }

  CLI::App* operator()(const char* name, const char* description,
                       void (*run)(const Common&, Reached&, const Arguments&)) const {
    return parent.add_subcommand(name, description)->callback([*this, run] {
      Reached service = reach(common);
      run(common, service, *wanted);
    });
  }

  CLI::App* operator()(const char* name, const char* description,
                       void (*run)(const Common&, const Queue&, const Arguments&),
                       const QueueOpening& how = {}) const {
    const auto action = [*this, run](Reached&, const Queue& queue) { run(common, queue, *wanted); };
    return add_queue_command(parent, name, description, common, action, how);
  }

  CLI::App& parent;
  const Common& common;
  std::shared_ptr<Arguments> wanted = std::make_shared<Arguments>();
};

}  // namespace peerq::tool
