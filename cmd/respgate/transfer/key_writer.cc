#include "cmd/respgate/transfer/key_writer.h"

#include <algorithm>

#include "cmd/respgate/data/members.h"
#include "cmd/respgate/rdb/payload.h"
#include "cmd/respgate/transfer/gateway_reads.h"

namespace cantle::respgate::transfer {

namespace {

constexpr size_t kUploadBytes = size_t{1} << 20;  // of a part or a pipeline
constexpr size_t kSmallValueBytes = 2 * kUploadBytes;
constexpr size_t kSortBytes = size_t{32} << 20, kSortItems = size_t{2} << 20;

// How many items to buffer. Members are sorted into the order of their tree, or each part would rewrite most of its
// pages. A sorted set arrives in the order of its second tree, so its window balances the writes to both.
bool window_is_full(const rdb::Item& last, size_t items, size_t bytes, int64_t staged) {
  if (bytes <= kSmallValueBytes) return false;
  if (rdb::member_of(last) == nullptr || bytes >= kSortBytes || items >= kSortItems) return true;
  return rdb::type_of(last) == rdb::Tag::zset && items * items >= staged * rdb::kPartItemsMax;
}

base::Status about(const rdb::Record& key, base::Status status) {
  if (!status) return base::fail(std::move(status).error().wrap(key.describe()));
  return status;
}

}  // namespace

base::Status KeyWriter::write(rdb::RecordReader& file) {
  const auto& key = file.record();
  if (!keys_.empty() && keys_[0].db != key.db) TRY(flush());
  TRY(about(key, gateway_.select(key.db)));
  upload_ = Upload();
  TRY(file.read_value([&](const rdb::Item& item) { return about(key, add(key, item)); }));
  if (!upload_.staging_key.empty() || upload_.items.size() > kSmallValueBytes) return about(key, finish_large(key));

  rdb::Encoder encoder;
  if (upload_.field_ttls) encoder.expect_field_ttls();
  TRY(rdb::read_part(upload_.items, [&](const rdb::Item& item) { return encoder.add(item); }));
  commands_.push_back({"restore", key.text, std::to_string(key.expiry_ms.value_or(0)), dump_payload(encoder)});
  add_options(commands_.back());
  keys_.push_back(key);
  command_bytes_ += size_of(commands_.back());
  return keys_.size() < kBatchKeys && command_bytes_ < kUploadBytes ? base::ok() : flush();
}

void KeyWriter::add_options(Args& command) const {
  command.emplace_back("absttl");
  if (replace_) command.emplace_back("replace");
}

base::Status KeyWriter::flush() {
  const auto keys = std::exchange(keys_, {});
  command_bytes_ = 0;
  TRY_ASSIGN(const auto replies, gateway_.pipeline(std::exchange(commands_, {})));
  base::Status status;
  for (size_t i = 0; i < keys.size(); ++i) {
    if (!is_error(replies[i]) || is_error(replies[i], "BUSYKEY")) {
      done_(keys[i], !is_error(replies[i]));
    } else if (status) {
      status = about(keys[i], gateway_.check(replies[i]));
    }
  }
  on_progress_();
  return status;
}

base::Status KeyWriter::add(const rdb::Record& key, const rdb::Item& item) {
  if (upload_.exists) return base::ok();
  const auto offset = static_cast<uint32_t>(upload_.items.size());
  rdb::put_item(upload_.items, item);
  upload_.field_ttls = upload_.field_ttls || std::holds_alternative<rdb::ExpiringField>(item);
  const auto* member = rdb::member_of(item);
  upload_.index.push_back({member != nullptr ? member_hash(*member) : offset, offset,
                           static_cast<uint32_t>(upload_.items.size() - offset)});
  return window_is_full(item, upload_.index.size(), upload_.items.size(), upload_.staged) ? stage(key) : base::ok();
}

base::Status KeyWriter::stage(const rdb::Record& key) {
  if (upload_.staging_key.empty()) {
    // The name is fixed, so that the next import replaces what an interrupted one has left.
    upload_.staging_key = "respgate-import:" + base::to_hex(base::hash128(key.text));
    TRY_ASSIGN(const auto found, gateway_.call({"exists", key.text}));
    upload_.exists = found.number != 0 && !replace_;
  }
  if (upload_.exists) return base::ok();
  std::ranges::sort(upload_.index, {}, &Buffered::order);
  for (std::span rest(upload_.index); !rest.empty();) {
    size_t count = 1;
    for (size_t bytes = rest[0].size; count < std::min(rest.size(), rdb::kPartItemsMax); ++count) {
      bytes += rest[count].size;
      if (bytes > kUploadBytes) break;
    }
    TRY(send_part(rest.first(count)));
    rest = rest.subspan(count);
  }
  upload_.items.clear();
  upload_.index.clear();
  return base::ok();
}

// A part can exceed the time or memory limit of a command, so a refused part is sent again in halves.
base::Status KeyWriter::send_part(std::span<const Buffered> items) {
  Args command{"restorepart", upload_.staging_key, std::to_string(upload_.staged), ""};
  for (const auto& item : items) command.back().append(upload_.items, item.offset, item.size);
  gateway_.send(command);
  TRY_ASSIGN(auto reply, gateway_.receive());
  if (is_error(reply, "ERR") || is_error(reply, "TRYAGAIN")) {
    if (items.size() > 1) {
      TRY(send_part(items.first(items.size() / 2)));
      return send_part(items.subspan(items.size() / 2));
    }
    TRY_ASSIGN(reply, gateway_.call(command));
  }
  upload_.staged = reply.number;
  on_progress_();
  return gateway_.check(reply);
}

base::Status KeyWriter::finish_large(const rdb::Record& key) {
  TRY(stage(key));
  if (!upload_.exists) {
    Args command{"restorepart", upload_.staging_key, std::to_string(upload_.staged), "", key.text};
    command.push_back(std::to_string(key.expiry_ms.value_or(0)));
    add_options(command);
    TRY_ASSIGN(const auto replies, gateway_.pipeline({&command, 1}));
    upload_.exists = is_error(replies[0], "BUSYKEY");
    if (!upload_.exists) TRY(gateway_.check(replies[0]));
  }
  if (upload_.exists) TRY(gateway_.call({"del", upload_.staging_key}));
  done_(key, !upload_.exists);
  return base::ok();
}

}  // namespace cantle::respgate::transfer
