#include "cmd/respgate/server/pipeline.h"

#include <algorithm>

#include "cmd/respgate/commands/arguments.h"
#include "cmd/respgate/commands/discovery.h"
#include "lib/common/base/backoff.h"
#include "lib/common/base/log.h"
#include "lib/common/base/printable.h"
#include "lib/common/io/loop.h"
#include "lib/common/io/task.h"

namespace cantle::respgate {

namespace {

constexpr size_t kPipelineReserve = 16;
// Values above this mean size could push a merged read over its limit.
constexpr size_t kLargeReplyBytes = model::kTxnReadBytesMax / kGroupOpsMax;
constexpr base::Duration kPushBackTimeout = std::chrono::minutes(1);

// A web page can send an HTTP request whose body would be read as inline commands.
bool is_http(const Args& args) { return is_word(args[0], "post") || is_word(args[0], "host:"); }

// The stream commands block only with the option BLOCK.
bool may_block(const Unit& unit) {
  if (unit.exec || unit.steps.empty() || !unit.steps[0].command->has(Command::blocking)) return false;
  return !unit.name.starts_with('x') ||
         std::ranges::any_of(unit.steps[0].args, [](const auto& arg) { return is_word(arg, "block"); });
}

// Whether admit() leaves all of its effects to the transaction.
bool is_plain_data_command(const Command* command) {
  return command != nullptr && std::holds_alternative<DataHandler>(command->handler) && !command->has(Command::script);
}

// Returns the elements that blocking pops took for a client that has disconnected. It runs the steps in order, retries
// them for up to a minute, and logs and counts those that fail.
io::Task<size_t> push_back_elements(Executor& executor, Table table, std::vector<Step> steps) {
  auto& client = table.client();
  const auto deadline = client.loop().now() + kPushBackTimeout;
  base::Backoff backoff(std::chrono::milliseconds(10), std::chrono::seconds(1));
  size_t failed = 0;
  for (auto step = steps.begin(); step != steps.end();) {
    Unit unit{.steps = {*step}};
    co_await io::wait([&](const io::Wake& wake) { executor.submit(table, {&unit}, wake); });
    const bool repeatable = unit.error && is_try_again(*unit.error) && unit.error->code != base::Code::outcome_unknown;
    if (!unit.finished || (repeatable && client.loop().now() < deadline)) {
      co_await io::sleep(client, backoff.next());
      continue;
    }
    if (unit.reply.kind == Reply::Kind::error) {
      ++failed;
      base::log(base::Level::error, "push_back_failed",
                {{"db", step->db}, {"key", base::excerpt(step->args[1])}, {"error", unit.reply.text}});
    }
    ++step;
  }
  co_return failed;
}

}  // namespace

// The caller is a member, so this pointer keeps the whole pipeline alive.
CallerPtr Pipeline::shared_caller() { return {shared_from_this(), &caller_}; }

// Wraps a callback so that the pipeline lives as long as the callback does.
template <class Next>
auto Pipeline::later(Next next) {
  return [alive = shared_caller(), next = std::move(next)]<class... Results>(Results&&... results) {
    next(std::forward<Results>(results)...);
  };
}

Pipeline::Pipeline(GatewayState& gateway, ClientLink& link, std::string peer)
    : caller_{gateway, link, ++gateway.last_client_id, std::move(peer)} {
  caller_.connected = caller_.active = gateway.loop.now();
  caller_.knew_slots_at = caller_.connected;
  caller_.known_returns = caller_.slots()->returns();
  caller_.connected_ms = gateway.loop.wall_ms();
  caller_.request = &request_;
}

bool Pipeline::advance() {
  if (busy_ || blocked()) return false;
  if (batch_.empty()) {
    if (!read_request() && batch_.empty()) return false;
    fill_batch();
  }
  if (!caller_.followups.empty())
    follow_up();
  else if (!batch_.empty())
    submit(window_);
  return true;
}

bool Pipeline::read_request() {
  if (caller_.quit) return false;
  if (!request_.empty()) return true;
  auto next = parser_.next();
  if (next && *next && is_http(**next)) next = refuse("Protocol error: this is a Redis server, not an HTTP server");
  if (next) {
    request_ = std::move(*next).value_or(Args());
  } else {
    end_with(next.error().text);
    batch_.back().unit.refused = next.error().code == base::Code::too_large;
  }
  return !request_.empty();
}

void Pipeline::end_with(const std::string& error) {
  if (batch_.empty()) batch_start_ = caller_.gateway.loop.now();
  batch_.emplace_back(Unit{.reply = Reply::error(error), .finished = true}, false);
  caller_.quit = true;
}

void Pipeline::fill_batch() {
  if (!prerequisite_met_ && !rights_refreshed_) batch_start_ = caller_.gateway.loop.now();
  bool after_blocking = false;
  while (batch_.size() < kUnitsPerTransaction && batch_bytes_ < kBatchBytes && read_request()) {
    if (command_ == nullptr || !is_word(request_.front(), command_->name))
      command_ = find_command_on_port(caller_, request_.front());
    const auto* command = command_;
    if (after_blocking && !is_plain_data_command(command)) return;
    if (!rights_refreshed_ && !rights_known(caller_, command, request_)) return await_rights();
    if (const auto allowed = check_rights(caller_, command, request_); !allowed) {
      add_unit(admit(caller_, command, take_request(), allowed));
      continue;
    }
    const bool admitted =
        caller_.table || (command != nullptr && command->has(Command::no_auth)) || may_discover(command);
    const auto prerequisite = prerequisite_met_ ? nullptr : prerequisite_of(caller_, command, request_);
    const bool async = runs_async(caller_, command, request_);
    if ((!admitted || prerequisite != nullptr || async) && !batch_.empty()) return;
    if (!admitted) return log_in_without_token(command);
    if (async && command != nullptr) return run_async(*command);
    if (prerequisite != nullptr)
      return prerequisite(start_async(), later([this] {
                            prerequisite_met_ = true;
                            batch_ran();
                          }));
    add_unit(admit(caller_, command, take_request()));
    auto& unit = batch_.back().unit;
    after_blocking = after_blocking || may_block(unit);
    unit.abandoned = after_blocking && input_ended_;
    if (selects_in_exec(unit) || !caller_.followups.empty()) return;
  }
}

bool Pipeline::may_discover(const Command* command) const {
  return caller_.gateway.options.open_discovery && is_discovery_request(caller_, command, request_) &&
         (caller_.discovery_only || command->name == "sentinel");
}

// They belong to the last unit of the batch.
void Pipeline::follow_up() {
  const auto next = std::move(caller_.followups.front());
  caller_.followups.erase(caller_.followups.begin());
  const auto done = later([this, at = batch_.size() - 1](const Outcome& outcome) {
    if (!outcome) {
      abort_unit(batch_[at].unit, outcome.error());
      caller_.followups.clear();
    }
    if (!caller_.followups.empty()) return follow_up();
    busy_ = false;
    submit(window_);
  });
  next(start_async(), done);
}

Args Pipeline::take_request() {
  prerequisite_met_ = rights_refreshed_ = false;
  return std::exchange(request_, {});
}

void Pipeline::add_unit(Unit&& unit) {
  if (batch_.empty() && parser_.buffered() > 0) batch_.reserve(kPipelineReserve);
  batch_bytes_ += unit.reply.bytes();
  for (const auto& step : unit.steps) batch_bytes_ += size_of(step.args);
  batch_.emplace_back(std::move(unit), caller_.muted || caller_.replies_to_skip > 0);
  if (caller_.replies_to_skip > 0) --caller_.replies_to_skip;
}

CallerPtr Pipeline::start_async() {
  busy_ = true;
  return shared_caller();
}

// If this succeeds, the request is still waiting.
void Pipeline::log_in_without_token(const Command* command) {
  const auto done = later([this, command](const Outcome& outcome) {
    const bool needs_token = !outcome && outcome.error().text.starts_with("NOAUTH");
    caller_.discovery_only = needs_token && caller_.gateway.options.open_discovery;
    if (!outcome && !may_discover(command)) {
      auto error = outcome.error();
      if (needs_token && command != nullptr && command->name == "sentinel")
        error.text += " Give the client the token as its Sentinel password, or start respgate with --open-discovery.";
      add_unit(admit(caller_, command, take_request(), base::fail(error)));
      // Otherwise a pipelined transaction could lose its MULTI or WATCH and run without it.
      if (!needs_token) caller_.quit = true;
    }
    batch_ran();
  });
  authenticate(start_async(), "", done);
}

// Earlier requests run first.
void Pipeline::await_rights() {
  if (!batch_.empty()) return;
  const auto done = later([this] {
    rights_refreshed_ = true;
    batch_ran();
    rights_refreshed_ = false;  // a congested connection resumes later, and must check again
  });
  refresh_rights(start_async(), done);
}

void Pipeline::run_async(const Command& command) {
  caller_.last_command = command.name;
  const auto done = later([this, name = command.name](Outcome outcome) {
    add_unit({.name = name, .resp3 = caller_.resp3, .reply = reply_of(std::move(outcome)), .finished = true});
    batch_ran();
  });
  std::get<AsyncHandler>(command.handler)(start_async(), take_request(), done);
}

void Pipeline::submit(size_t count) {
  std::vector<Unit*> units;
  units.reserve(std::min(count, batch_.size()));
  for (auto& request : batch_) {
    if (units.size() == count || (request.unit.finished && request.unit.wait)) break;
    request.unit.expects_large_reply = large_replies_;
    request.unit.turn = request.unit.had_turn ? WaitQueue::Turn() : caller_.gateway.blocker.turn(caller_.ticket);
    if (request.unit.finished) continue;
    caller_.gateway.tracker.starting(caller_, request.unit);
    units.push_back(&request.unit);
  }
  if (units.empty() || !caller_.table) return batch_ran();
  busy_ = true;
  std::function<void()> done = later([this] { batch_ran(); });
  if (caller_.tracking) done = [this, units, done] { caller_.gateway.tracker.ran(caller_, units, done); };
  auto& executor = caller_.gateway.executor;
  if (caller_.snapshot)
    return executor.submit(caller_.table->with_snapshot(caller_.snapshot), std::move(units), std::move(done));
  executor.submit(*caller_.table, std::move(units), std::move(done));
}

void Pipeline::batch_ran() {
  if (blocked() && still_blocked()) return;
  busy_ = false;
  send_replies();
  caller_.link.process();
}

void Pipeline::send_replies() {
  caller_.active = caller_.gateway.loop.now();
  size_t keys_read = 0, bytes_read = 0;
  auto next = batch_.begin();
  for (; next != batch_.end() && next->unit.finished && !next->unit.abandoned; ++next) {
    auto& unit = next->unit;
    if (unit.wait && block(unit)) break;
    if (unit.wrote) caller_.sender.made_progress();
    conclude_select(caller_, unit);
    caller_.gateway.record(caller_, unit, caller_.active - batch_start_);
    if (!next->silent) caller_.link.send(unit.reply, unit.resp3);
    caller_.gateway.tracker.answered(caller_, unit);
    keys_read += unit.hits + unit.misses;
    if (unit.hits > 0) bytes_read += unit.reply.text.size();
  }
  if (caller_.sender.cancelled()) caller_.quit = true;
  if (caller_.tracking) caller_.gateway.tracker.idle(caller_);
  if (keys_read > 0) large_replies_ = bytes_read > keys_read * kLargeReplyBytes;
  if (next == batch_.end()) {
    batch_ = std::vector<Request>();  // an idle connection keeps no memory
    batch_bytes_ = 0;
    window_ = kUnitsPerTransaction;
    return;
  }
  if (next != batch_.begin()) window_ = 2 * static_cast<size_t>(next - batch_.begin());
  // erase() assigns over the sent replies, which would keep their capacity.
  for (auto sent = batch_.begin(); sent != next; ++sent) std::string().swap(sent->unit.reply.text);
  batch_.erase(batch_.begin(), next);
  if (closed_ || batch_.front().unit.abandoned) discard_batch();
}

// False: it cannot wait, and has an error reply instead.
bool Pipeline::block(Unit& unit) {
  auto wait = std::exchange(unit.wait, std::nullopt).value_or(Wait());
  if (wait.once) {
    await_turn(unit, wait);
    return true;
  }
  unit.abandoned = draining_;
  if (unit.abandoned) return true;
  if (!wait.retry.empty()) unit.steps[0].args = std::move(wait.retry);
  // The time spent blocked does not count as the command's duration.
  const auto retry = later([this] {
    batch_start_ = caller_.gateway.loop.now();
    batch_.front().unit.finished = false;
    batch_.front().unit.timeouts = 0;
    busy_ = true;
    caller_.gateway.settings.refresh(*caller_.table, later([this] { submit(1); }));
  });
  const auto end = later([this](Reply reply) {
    batch_start_ = caller_.gateway.loop.now();
    caller_.ticket = 0;
    batch_.front().unit.reply = std::move(reply);
    batch_ran();
  });
  const auto ticket = caller_.gateway.blocker.add({*caller_.table, may_write(unit), retry, end}, wait);
  if (!ticket) abort_unit(unit, ticket.error());
  caller_.ticket = ticket.value_or(0);
  return blocked();
}

// The client is busy rather than blocked. If the blocker is full, the command runs again at once.
void Pipeline::await_turn(Unit& unit, const Wait& wait) {
  unit.finished = false;
  unit.had_turn = true;
  const auto resume = later([this](const auto&...) { batch_ran(); });
  busy_ = caller_.gateway.blocker.add({*caller_.table, false, resume, resume}, wait).has_value();
}

// Handles the result of a retry.
bool Pipeline::still_blocked() {
  auto& unit = batch_.front().unit;
  if (!unit.finished) {
    submit(1);
    return true;
  }
  // A value of another type is not what it waits for. With several keys, that error could hide an element of the
  // others.
  const auto& step = unit.steps[0];
  const bool other_type = error_label(unit.reply) == "WRONGTYPE" && unit.name != "xreadgroup" &&
                          step.command->key_positions(step.args).size() == 1;
  if ((!unit.wait && !other_type) || unit.abandoned || draining_) {
    caller_.gateway.blocker.remove(std::exchange(caller_.ticket, 0));
    return false;
  }
  busy_ = false;
  if (caller_.tracking) caller_.gateway.tracker.idle(caller_);
  const auto wait = std::exchange(unit.wait, std::nullopt).value_or(Wait());
  caller_.gateway.blocker.found_nothing(caller_.ticket, wait.seen, wait.yielded);
  return true;
}

void Pipeline::discard_batch() {
  std::vector<Step> undo;
  for (auto& [unit, silent] : std::exchange(batch_, {}))
    if (unit.finished && !unit.undo.empty())
      undo.push_back({.command = find_command(unit.undo[0]), .args = std::move(unit.undo), .db = unit.steps[0].db});
  std::ranges::reverse(undo);
  caller_.quit = true;
  auto& state = caller_.gateway;
  if (blocked()) state.blocker.remove(std::exchange(caller_.ticket, 0));
  if (undo.empty()) return;
  busy_ = true;
  state.push_backs += undo.size();
  const auto pushed = later([this](const base::Result<size_t>& failed) {
    caller_.gateway.failed_push_backs += *failed;
    caller_.table->client().defer(later([this] { batch_ran(); }));
  });
  io::spawn(push_back_elements(state.executor, *caller_.table, std::move(undo)), pushed);
}

void Pipeline::drain() {
  draining_ = caller_.quit = true;
  if (blocked() && !busy_) discard_batch();
}

void Pipeline::end_input() {
  input_ended_ = true;
  caller_.sender.closed(caller_.gateway.loop.now());
  for (auto next = std::ranges::find_if(batch_, may_block, &Request::unit); next != batch_.end(); ++next)
    next->unit.abandoned = true;
  if ((blocked() || closed_) && !busy_) discard_batch();
}

void Pipeline::close() {
  closed_ = caller_.quit = true;
  parser_ = {};
  end_input();
}

size_t Pipeline::held_bytes() const {
  return parser_.buffered() + batch_bytes_ + (caller_.multi ? caller_.multi->bytes : 0) +
         caller_.subscriptions().of(caller_.id).bytes;
}

}  // namespace cantle::respgate
