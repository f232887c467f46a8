#include "lib/common/coord/settle.h"

#include <utility>

#include "lib/common/base/backoff.h"
#include "lib/common/base/check.h"

namespace cantle::coord {

using base::Code;
using base::Duration;
using base::Error;
using base::fail;
using base::Nothing;
using base::Result;
using namespace std::chrono_literals;

namespace {

constexpr Duration kPause = 10ms;  // while the session is away; doubled each time
constexpr Duration kPauseMax = 1s;

// The outcome of `op`, given its znode as it is now. Empty if the change has not happened and can be sent again.
std::optional<Result<Stat>> judge_change(const Op& op, const std::optional<Node>& node, const Recognise& mine,
                                         uint64_t session) {
  if (op.kind == Op::Kind::create) {
    if (!node) return std::nullopt;
    const bool owned = op.mode != CreateMode::ephemeral || node->stat.ephemeral_owner == session;
    if (owned && node->value == op.value) return node->stat;
    return fail(Code::exists, op.path + " exists");
  }
  if (!node && op.kind == Op::Kind::remove) return Stat{};
  if (!node)
    return fail(Code::outcome_unknown, op.path + " was deleted; cannot tell whether the change was applied first");
  if (op.version == kAnyVersion || node->stat.version == op.version) return std::nullopt;
  switch (op.kind == Op::Kind::remove ? Mine::no : mine(*node, op.version)) {
    case Mine::yes: return node->stat;
    case Mine::no: return fail(Code::conflict, op.path + ": version mismatch");
    case Mine::cannot_tell: break;
  }
  return fail(Code::outcome_unknown,
              op.path + " was changed by another client; cannot tell whether this change was applied");
}

// The result of a multi whose reply was lost, given the outcome of its witness.
Result<std::vector<OpResult>> results_of(const std::vector<Op>& ops, size_t witness, Result<Stat> outcome) {
  if (!outcome && ops[witness].kind == Op::Kind::create) outcome.error().detail = std::to_string(witness);
  if (!outcome) return fail(outcome.error());
  std::vector<OpResult> results(ops.size());
  for (size_t i = 0; i < ops.size(); i++) {
    const bool plain = ops[i].mode == CreateMode::persistent || ops[i].mode == CreateMode::ephemeral;
    if (ops[i].kind == Op::Kind::create && plain) results[i].path = ops[i].path;
  }
  results[witness].stat = *outcome;
  return results;
}

}  // namespace

Recognise recognise_value(std::string value) {
  return [value = std::move(value)](const Node& now, int32_t expected) {
    if (now.value == value) return Mine::yes;
    return now.stat.version == expected + 1 ? Mine::no : Mine::cannot_tell;  // one write since: it was another's
  };
}

// Empty if the znode does not exist. Its value is not read for a removal.
io::Task<std::optional<Node>> Settler::read_back(const Op& witness) {
  if (!session_.connected()) co_return fail(Code::unavailable, "the coordination service is unreachable");
  // Another server of the ensemble may lag behind the one that took the change (S33).
  CO_TRY(co_await io::await_result([&](auto done) { session_.sync(witness.path, done); }));
  auto node = co_await io::await_result<Node>([&](auto done) {
    if (witness.kind != Op::Kind::remove) return session_.get(witness.path, nullptr, done);
    session_.exists(witness.path, nullptr, [done](const Result<Stat>& stat) {
      done(stat ? Result<Node>(Node{"", *stat}) : fail(stat.error()));
    });
  });
  if (!node && node.error().code == Code::not_found) co_return std::nullopt;
  if (!node) co_return fail(node.error());
  co_return std::move(*node);
}

// `send` makes one attempt. If its reply is lost, `recovered` builds the result from the outcome of `witness`.
template <class T>
io::Task<T> Settler::settle(Op witness, Recognise mine, std::function<void(Done<T>)> send,
                            std::function<Result<T>(Result<Stat>)> recovered) {
  const auto deadline = timers_.now() + patience_;
  base::Backoff backoff{kPause, kPauseMax};
  for (bool open = false;;) {  // open: an attempt may have been applied
    auto result = co_await io::await_result<T>([&](auto done) { send(done); });
    if (result) co_return result;
    const Error& error = result.error();
    open = open || error.code == Code::outcome_unknown;
    // A refusal is not final while the outcome is open, because our own earlier success may have caused it.
    const bool refused = error.code != Code::unavailable && error.code != Code::outcome_unknown;
    if (refused && !open) co_return result;
    if (error.code == Code::unavailable) {
      if (timers_.now() >= deadline) co_return fail(open ? Code::outcome_unknown : Code::unavailable, error.text);
      co_await io::sleep(timers_, backoff.next());
    }
    if (!open) continue;

    auto node = co_await read_back(witness);
    while (!node) {
      if (timers_.now() >= deadline) co_return fail(Code::outcome_unknown, node.error().text);
      co_await io::sleep(timers_, backoff.next());
      node = co_await read_back(witness);
    }
    if (auto outcome = judge_change(witness, *node, mine, session_.session_id())) co_return recovered(*outcome);
    if (refused) co_return result;  // not ours, and refused behind whatever was under way
    backoff.reset();
  }
}

void Settler::set(std::string path, std::string value, int32_t version, Recognise mine, Done<Stat> done) {
  if (version == kAnyVersion)
    return done(fail(Code::invalid, path + ": a version is required to determine the outcome of a set"));
  const auto send = [=, this](Done<Stat> then) { session_.set(path, value, version, std::move(then)); };
  const auto recovered = [](Result<Stat> outcome) { return outcome; };
  tasks_.run(settle<Stat>(OpSet{path, value, version}, std::move(mine), send, recovered), std::move(done));
}

void Settler::create(std::string path, std::string value, CreateMode mode, Done<std::string> done) {
  CHECK(mode == CreateMode::persistent || mode == CreateMode::ephemeral);
  const auto send = [=, this](Done<std::string> then) { session_.create(path, value, mode, std::move(then)); };
  const auto recovered = [path](Result<Stat> outcome) { return outcome.transform([&](Stat) { return path; }); };
  tasks_.run(settle<std::string>(OpCreate{path, value, mode}, nullptr, send, recovered), std::move(done));
}

void Settler::remove(std::string path, int32_t version, Done<Nothing> done) {
  const auto send = [=, this](Done<Nothing> then) { session_.remove(path, version, std::move(then)); };
  const auto recovered = [](Result<Stat> outcome) { return outcome ? base::ok() : fail(outcome.error()); };
  tasks_.run(settle<Nothing>(OpRemove{path, version}, nullptr, send, recovered), std::move(done));
}

void Settler::multi(std::vector<Op> ops, size_t witness, Recognise mine, Done<std::vector<OpResult>> done) {
  CHECK(witness < ops.size());
  CHECK(ops[witness].kind == Op::Kind::create ||
        (ops[witness].kind == Op::Kind::set && ops[witness].version != kAnyVersion));
  const auto send = [this, ops](Done<std::vector<OpResult>> then) { session_.multi(ops, std::move(then)); };
  const auto recovered = std::bind_front(results_of, ops, witness);
  tasks_.run(settle<std::vector<OpResult>>(ops[witness], std::move(mine), send, recovered), std::move(done));
}

}  // namespace cantle::coord
