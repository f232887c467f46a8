// RedisTable: blocking access to single records of a table that respgate serves, for tools. Every call runs the loop.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "lib/client/await.h"
#include "lib/client/bulk.h"
#include "lib/client/scan/table_snapshot.h"
#include "lib/common/model/map/redis_format.h"
#include "lib/redis/damage_list.h"

namespace cantle::client {

inline bool has_redis_pages(const model::Metadata& map) {
  return model::redis_format(map.options) == model::RedisFormat::paged;
}

inline std::string redis_check_advice(const std::string& table) {
  return "Redis keys of table " + table + " may be damaged; run partc verify " + table + " --deep";
}

struct RedisTable {
  Client& client;
  std::string name;
  base::Duration timeout;       // of each request
  TableSnapshotPtr snapshot{};  // if set, it serves the reads

  base::Result<Values> read(std::vector<std::string> keys) const {
    if (keys.empty()) return Values();
    return wait<Values>([&](const auto& done) {
      if (snapshot) return snapshot->get(std::move(keys), SIZE_MAX, timeout, done);
      get_many(client, name, std::move(keys), {.level = model::Level::linearizable, .timeout = timeout}, done);
    });
  }
  base::Result<std::optional<model::GetReply>> get(std::string_view key) const {
    TRY_ASSIGN(auto values, read({std::string(key)}));
    return std::move(values.front());
  }
  // Not atomic.
  base::Status write(std::vector<model::BatchOp> ops, std::optional<uint64_t> ttl_ms = {}) const {
    if (ops.empty()) return base::ok();
    const WriteOptions options{.timeout = timeout, .may_divide = true, .ttl_ms = ttl_ms};
    TRY(wait<model::WriteReply>([&](const auto& done) { client.batch(name, std::move(ops), options, done); }));
    return base::ok();
  }
  // Writes a permanent record, or deletes it if the value is empty.
  base::Status set(std::string_view key, const std::string& value) const {
    if (value.empty()) return write({{model::Op::del, std::string(key), ""}});
    return write({{model::Op::put, std::string(key), value}}, 0);
  }
  // For a command that may have lost records. Returns the warning to print.
  std::string mark_unchecked() const {
    const auto marked = set(respgate::kUncheckedKey, "1");
    return "warning: " + redis_check_advice(name) +
           (marked ? "" : " (zkctl status will not show this: " + marked.error().text + ")");
  }

 private:
  template <class T>
  base::Result<T> wait(const std::function<void(Done<T>)>& begin) const {
    client.loop().refresh_now();
    return await<T>(client.loop(), timeout + std::chrono::minutes(1), begin);  // each request has its own deadline
  }
};

}  // namespace cantle::client
