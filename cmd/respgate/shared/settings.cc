#include "cmd/respgate/shared/settings.h"

#include "cmd/respgate/shared/records.h"
#include "lib/common/io/loop.h"

namespace cantle::respgate {

namespace {

constexpr std::chrono::milliseconds kSettingsTimeout{700}, kDegradedTime{2000};

}  // namespace

bool SharedSettings::ready(const Table& table) {
  const auto now = table.client().loop().now();
  if (version_ && now - read_at_ < kSettingsRefresh) return true;
  if (!version_ || (now - read_at_ >= kSettingsLease && now >= degraded_until_)) return false;
  read(table);
  return true;
}

void SharedSettings::refresh(const Table& table, const Done& done) {
  if (ready(table)) return done();
  waiting_.push_back(done);
  read(table);
}

void SharedSettings::reload(const Table& table, const Done& done) {
  if (reading_) return waiting_.push_back([this, table, done] { next_read(table, done); });
  next_read(table, done);
}

void SharedSettings::next_read(const Table& table, const Done& done) {
  waiting_.push_back(done);
  read(table);
}

void SharedSettings::read(const Table& table) {
  if (std::exchange(reading_, true)) return;
  const auto key = internal_key(kSettingsRecord);
  const auto answered = [](const auto& reply) { return reply || reply.error().code == base::Code::not_found; };
  const auto done = [=, this, own = own_client != nullptr,
                     sent = table.client().loop().now()](const base::Result<model::GetReply>& reply) {
    if (answered(reply)) read_at_ = sent;
    if (answered(reply) || (!own && reply.error().code == base::Code::denied)) return finish(reply, true);
    const client::ReadOptions any_replica{model::Level::any, version_ ? kSettingsTimeout : table.timeout()};
    table.client().get(table.name(), key, any_replica, lifetime_.guard([this, table](const auto& second) {
      degraded_until_ = table.client().loop().now() + kDegradedTime;
      finish(second, false);
    }));
  };
  auto& reader = own_client != nullptr ? *own_client : table.client();
  reader.get(table.name(), key, {model::Level::linearizable, kSettingsTimeout}, lifetime_.guard(done));
}

void SharedSettings::finish(const base::Result<model::GetReply>& reply, bool linearizable) {
  reading_ = false;
  const auto version = reply ? reply->version : model::Version();
  if (!reply && reply.error().code != base::Code::not_found) {
    if (!version_) known_ = base::fail(resp_error(reply.error(), false));
  } else if (linearizable || !version_ || version > *version_) {
    version_ = version;
    known_ = base::ok();
    const auto previous = std::exchange(current_, decode_shared<Settings>(reply ? reply->value : ""));
    if (on_read) on_read(previous);
  }
  for (const auto& done : std::exchange(waiting_, {})) done();
}

}  // namespace cantle::respgate
