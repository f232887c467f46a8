// KeyWriter: writes keys to a gateway, each atomically. Small ones are pipelined. A large one is built in parts under
// a staging key, which is renamed at the end.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "cmd/respgate/rdb/file_reader.h"
#include "cmd/respgate/transfer/redis_client.h"

namespace cantle::respgate::transfer {

constexpr size_t kItemBytesMax = size_t{15} << 20;  // fits a request

class KeyWriter {
 public:
  // `done` is called once per key, with false if the key existed and was left alone.
  using Done = std::function<void(const rdb::Record&, bool written)>;
  KeyWriter(RedisClient& gateway, bool replace, Done done, std::function<void()> on_progress)
      : gateway_(gateway), replace_(replace), done_(std::move(done)), on_progress_(std::move(on_progress)) {}

  base::Status write(rdb::RecordReader& file);  // its current key
  base::Status flush();

 private:
  struct Buffered {
    uint32_t order = 0, offset = 0, size = 0;
  };
  struct Upload {
    std::string items{};
    std::vector<Buffered> index{};
    std::string staging_key{};  // empty while the value is small
    int64_t staged = 0;         // the gateway's count
    bool exists = false, field_ttls = false;
  };

  base::Status add(const rdb::Record& key, const rdb::Item& item);
  base::Status stage(const rdb::Record& key);
  base::Status send_part(std::span<const Buffered> items);
  base::Status finish_large(const rdb::Record& key);
  void add_options(Args& command) const;

  RedisClient& gateway_;
  bool replace_;
  Done done_;
  std::function<void()> on_progress_;
  Upload upload_;
  std::vector<Args> commands_;
  std::vector<rdb::Record> keys_;  // of commands_
  size_t command_bytes_ = 0;
};

}  // namespace cantle::respgate::transfer
