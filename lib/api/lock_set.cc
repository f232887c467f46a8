#include "lib/api/lock_set.h"

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "lib/api/convert.h"
#include "lib/common/base/retryable.h"
#include "lib/common/io/loop.h"

namespace cantle::api {

void LockHolder::report_loss(const Error& error) noexcept {
  const std::lock_guard lock(mutex_);
  if (const auto callback = std::exchange(on_lost_, nullptr)) callback(error);
}

void LockHolder::forget_callback() {
  const std::lock_guard lock(mutex_);
  on_lost_ = nullptr;
}

void LockSet::acquire(uint64_t id, std::string table, std::string key, const client::LockOptions& options,
                      std::function<void(const Error&)> on_lost, Callback<Grant> done) {
  if (closing_) return done(Error{ErrorCode::cancelled, "the client is closed"});
  auto& waiters = waiters_[entries_[id].name = {std::move(table), std::move(key)}];
  Request request{options, std::move(on_lost), std::move(done), client_.loop().now()};
  if (waiters.active < kActiveWaitersMax && waiters.inactive.empty()) return start(id, std::move(request));
  if (options.wait) {  // it then tries once, which also finds the holder's name for the error
    request.deadline = std::make_unique<io::Timer>(client_.loop(), [this, id] { activate(id); });
    request.deadline->start(*options.wait);
  }
  waiters.inactive.emplace(id, std::move(request));
}

LockSet::Request LockSet::take_inactive(const Name& name, uint64_t id) {
  return std::move(waiters_.at(name).inactive.extract(id).mapped());
}

void LockSet::activate(uint64_t id) {
  auto request = take_inactive(entries_.at(id).name, id);
  if (auto& wait = request.options.wait)
    wait = std::max(*wait - (client_.loop().now() - request.begun), base::Duration::zero());
  start(id, std::move(request));
}

void LockSet::activate_waiters(const Name& name, size_t limit) {
  const auto found = waiters_.find(name);
  if (found == waiters_.end()) return;
  auto& waiters = found->second;
  while (waiters.active < limit && !waiters.inactive.empty()) activate(waiters.inactive.begin()->first);
  if (waiters.active == 0) waiters_.erase(found);
}

void LockSet::start(uint64_t id, Request request) {
  const auto name = entries_.at(id).name;
  ++waiters_.at(name).active;
  const auto holder = std::make_shared<LockHolder>(std::move(request.on_lost));
  const auto lock = entries_.at(id).lock =
      std::make_shared<client::Lock>(client_, name.first, name.second, request.options);
  lock->acquire(
      [this, id, name, holder, until = lock->held_until(),
       done = std::move(request.done)](const base::Result<model::Version>& token) {
        --waiters_.at(name).active;
        // In an outage all become active, so that their timeouts do not run one after another.
        const bool outage = !token && base::is_retryable(token.error().code);
        client_.defer([this, name, outage] { activate_waiters(name, outage ? SIZE_MAX : kActiveWaitersMax); });
        if (!token) {
          drop(id);
          return done(to_public(token.error()));
        }
        entries_.at(id).holder = holder;
        done(Grant{to_string(*token), until, holder, entries_.at(id).lock->value()});
      },
      [holder](const base::Error& error) { holder->report_loss(to_public(error)); });
}

void LockSet::release(uint64_t id, Callback<std::monostate> done) {
  auto node = entries_.extract(id);
  if (node.empty()) return done(Error{ErrorCode::condition_failed, "the lock is already released"});
  if (!node.mapped().lock) {
    take_inactive(node.mapped().name, id).done(Error{ErrorCode::cancelled, "the lock was released"});
    return done(Error{ErrorCode::condition_failed, "the lock is not held"});
  }
  ++releasing_;
  node.mapped().lock->release([this, done = std::move(done)](const base::Status& status) {
    done(status ? Status(std::monostate()) : Status(to_public(status.error())));
    if (--releasing_ == 0 && all_released_) all_released_();
  });
}

void LockSet::drop(uint64_t id) {
  release(id, [](const Status&) {});
}

void LockSet::cancel_waits() {
  closing_ = true;
  std::vector<uint64_t> waiting;
  for (const auto& [id, entry] : entries_)
    if (!entry.holder) waiting.push_back(id);
  for (const uint64_t id : waiting) drop(id);
  for (const auto& weak : std::exchange(other_waits_, {}))
    if (const auto cancel = weak.lock()) (*cancel)({ErrorCode::cancelled, "the client is closed"});
}

std::shared_ptr<const LockSet::Cancel> LockSet::on_close(Cancel cancel) {
  std::erase_if(other_waits_, [](const auto& weak) { return weak.expired(); });
  auto kept = std::make_shared<const Cancel>(std::move(cancel));
  other_waits_.push_back(kept);
  return kept;
}

void LockSet::release_all(std::function<void()> done) {
  while (!entries_.empty()) {
    const auto [id, entry] = *entries_.begin();
    if (entry.holder) entry.holder->report_loss({ErrorCode::cancelled, "the client is closed"});
    drop(id);
  }
  if (releasing_ == 0) return done();
  all_released_ = std::move(done);
}

}  // namespace cantle::api
