// Hash: fields with values, and with expiry times if any field has a TTL.
//
// The first expiry time adds two trees, one by field and one by time, so the values are never rewritten for it. A field
// whose time has passed stays stored until erase_expired() removes it. Until then it is hidden, which lets a reader
// give the right answer without writing.
//
// Ranks count the stored fields, including the hidden ones.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "cmd/respgate/data/members.h"
#include "lib/redis/field_ttls.h"

namespace cantle::respgate {

class Hash : public Members {
 public:
  Hash() : Members(1) {}

  uint64_t size() const { return stored_size() - expired_count(); }
  bool empty() const { return size() == 0; }
  bool contains(std::string_view field) const { return !is_hidden(field) && Members::contains(field); }
  std::optional<std::string> get(std::string_view field) const {
    return is_hidden(field) ? std::nullopt : trees_[0].get(member_key(field));
  }
  bool set(std::string_view field, std::string_view value);     // removes the field's TTL; true if the field is new
  void update(std::string_view field, std::string_view value);  // keeps it
  bool erase(std::string_view field);

  Tree::Element at(uint64_t rank) const;  // the field and its value
  bool visit(uint64_t begin, uint64_t end, Direction direction, PairVisitor fn) const;
  bool for_each(PairVisitor fn) const { return empty() || visit(0, stored_size(), Direction::forward, fn); }
  uint64_t scan(uint64_t cursor, uint64_t count, PairVisitor fn) const;
  void prefetch(std::span<const std::string> fields, size_t stride = 1) const;
  void prefetch_ranks(std::vector<uint64_t> ranks) const { trees_[0].prefetch_ranks(std::move(ranks)); }
  // Converts ascending positions among the visible fields to ranks. Linear in the hidden fields.
  void skip_hidden(std::vector<uint64_t>& positions) const;
  uint64_t stored_size() const { return Members::size(); }
  uint64_t rank_from(std::string_view field) const { return trees_[0].lower_bound(member_key(field)); }

  // Times are Unix milliseconds on the servers' clock, and 0 means never.
  bool has_ttls() const { return ttls_ && !by_time().empty(); }
  void set_time(int64_t now_ms);  // hides the fields that have expired by then
  uint64_t expired_count() const { return ttls_ ? ttls_->expired : 0; }
  int64_t expiry_of(std::string_view field) const;
  bool can_expire_at(int64_t at_ms) const { return !ttls_ || !has_expired(at_ms); }
  void set_expiry(std::string_view field, int64_t at_ms);  // requires contains() and can_expire_at()
  // Removes the fields that expired first, at least one, until `budget` is used up. A small field costs 1, and a large
  // one more. Returns the cost, up to `budget`.
  uint64_t erase_expired(uint64_t budget);
  // These require has_ttls().
  int64_t first_expiry() const { return expiry_at(0); }
  const FieldTtlHeader& header() const { return ttls_->header; }  // its times are exact only as loaded
  void set_identity(uint64_t ticket, uint64_t revision);

  // These serve value.h.
  [[nodiscard]] bool open_head(std::string_view body, PageSource& source);
  void copy_from(const Hash& other);
  std::string save_head(const PageTarget& target);

 private:
  struct Ttls {
    FieldTtlHeader header{};
    int64_t now_ms = 0;
    uint64_t expired = 0;  // the first items of by_time()
  };

  Tree& by_field() { return trees_[1]; }
  Tree& by_time() { return trees_[2]; }
  const Tree& by_field() const { return trees_[1]; }
  const Tree& by_time() const { return trees_[2]; }
  void add_ttl_trees(const Ttls& state);
  bool is_hidden(std::string_view field) const { return expired_count() > 0 && has_expired(expiry_of(field)); }
  bool has_expired(int64_t at_ms) const { return at_ms != 0 && at_ms <= ttls_->now_ms; }
  int64_t expiry_at(uint64_t rank) const;
  std::vector<std::string> fields_by_time(uint64_t begin, uint64_t end) const;
  bool remove_ttl(std::string_view field);  // true if the field was hidden

  std::unique_ptr<Ttls> ttls_;  // null unless there are three trees
};

}  // namespace cantle::respgate
