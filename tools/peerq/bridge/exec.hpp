#pragma once
// The destination of peerq bridge --exec: a command that reads messages and prints verdicts, as JSON lines.

#include <string>

#include "peerq/bridge.hpp"

namespace peerq::tool {

/// Returns a function that runs the command once for each batch. Messages reach only its standard input,
/// never its command line or environment. Attributes that are not UTF-8 come under `attributes_hex`. Its
/// standard error is the bridge's own.
///
/// Verdicts may come in any order, and count even if the command then fails or exits early; its exit status
/// only explains missing verdicts in the log. Other lines are ignored, but the first is logged if a verdict
/// is missing. A `reason` appears in the status or on the dead letter. After a `retry`, the command should
/// skip the later messages of that FIFO group, to keep their order.
///
/// The command is stopped, as `run_shell_command` describes, if it outlasts --batch-timeout or still runs
/// 2.5 s after the bridge was told to stop. If the bridge gets SIGKILL, the command goes on, and the next
/// bridge offers its batch again.
BridgeFunction exec_destination(std::string command);

}  // namespace peerq::tool
