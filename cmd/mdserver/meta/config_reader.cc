#include "cmd/mdserver/meta/config_reader.h"

#include "cmd/mdserver/meta/hint.h"

namespace cantle::meta {

ConfigReader::ConfigReader(Host& host, std::string path) : host_(host), path_(std::move(path)) {}

void ConfigReader::read(Done done) {
  next_.push_back(std::move(done));
  if (!busy_) begin();
}

void ConfigReader::begin() {
  busy_ = true;
  hinted_ = false;
  running_.swap(next_);
  asked_.reset();
  if (!running_.empty()) asked_ = host_.timers().now();
  tasks_.run(get(), [this](const proto::ConfigAnswer& answer) { finish(answer); });
}

io::Task<std::optional<proto::VersionedConfig>> ConfigReader::get() {
  if (asked_) CO_TRY(co_await io::await_result([&](auto done) { host_.session().sync(path_, done); }));
  const auto watch = hint_watch(armed_, lifetime_, [this] {
    hinted_ = true;
    if (!busy_) begin();
  });
  const auto node = co_await io::await_result<coord::Node>([&](auto done) { host_.session().get(path_, watch, done); });
  if (!node) {
    armed_ = false;  // whether the watch is there is not known; one too many does no harm
    if (node.error().code == base::Code::not_found) co_return std::nullopt;
    co_return base::fail(node.error());
  }
  auto config = model::parse_table_config(node->value);
  if (!config) co_return base::fail(base::Code::faulted, path_ + ": " + config.error().text);
  co_return proto::VersionedConfig{std::move(*config), node->stat.version};
}

void ConfigReader::finish(const proto::ConfigAnswer& answer) {
  const auto alive = lifetime_.token();
  auto waiting = std::move(running_);
  running_.clear();
  if (on_read_) on_read_(answer, asked_);
  for (auto& done : waiting) {
    if (!alive) return;
    done(answer);
  }
  if (!alive) return;
  busy_ = false;
  if (!next_.empty() || hinted_) begin();
}

}  // namespace cantle::meta
