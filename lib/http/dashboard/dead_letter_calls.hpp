#pragma once
// The calls that work through many dead letters. Each is one step of a function of `dead_letter_search.hpp`.
// The browser keeps the cursor and asks for the next step, so nothing runs on after its page has gone.
//
// All take a `cursor` and the fields of a `DeadLetterFilter`, whose `ids` are separated by commas or spaces.
// All return the fields of a `DeadLetterProgress`. **Errors** they throw `BadResult`.

#include <stop_token>

#include "http/dashboard/call_arguments.hpp"
#include "peerq/queue.hpp"

namespace peerq::http::dashboard {

/// Returns at most `limit` `messages`, each with the beginning of its body.
Json search_step(const Queue& queue, const CallArguments& arguments, const std::stop_token& stop);
/// Returns the `groups`, `sources`, `matched` and `other` of this step alone.
Json count_step(const Queue& queue, const CallArguments& arguments, const std::stop_token& stop);
/// Both return `done`, `failed` and `last_error` for all steps so far. A retry may name a `target`.
Json retry_step(const Queue& queue, const CallArguments& arguments);
Json delete_step(const Queue& queue, const CallArguments& arguments);

}  // namespace peerq::http::dashboard
