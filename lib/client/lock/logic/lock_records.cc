#include "lib/client/lock/logic/lock_records.h"

#include "lib/common/base/bytes.h"
#include "lib/common/base/integer.h"
#include "lib/common/model/reserved_keys.h"

namespace cantle::proto::lock {
namespace {

constexpr std::string_view kReservationPrefix = "reserved for waiter #";

bool is_decimal(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

// Removes the last space and the word after it, and returns that word. Empty: there is no space.
std::string_view pop_word(std::string_view& text) {
  const size_t space = text.rfind(' ');
  if (space == std::string_view::npos) return {};
  const auto word = text.substr(space + 1);
  text = text.substr(0, space);
  return word;
}

}  // namespace

std::string holder_value(std::string_view owner, uint64_t id) { return std::string(owner) + " " + std::to_string(id); }

std::string leader_value(std::string_view owner, uint64_t id, const model::Version& token) {
  return holder_value(owner, id) + " " + to_string(token);
}

std::optional<Leader> parse_leader(std::string_view value) {
  const auto token = pop_word(value);
  const auto bytes = base::from_hex(token);
  if (!bytes || !model::Version::from_bytes(*bytes) || !is_decimal(pop_word(value))) return std::nullopt;
  return Leader{std::string(value), std::string(token)};
}

std::string reservation_value(uint64_t id) { return std::string(kReservationPrefix) + std::to_string(id); }

// A holder's value has a space before its last digits, so no owner name can imitate a reservation.
bool is_reservation(std::string_view value) {
  return value.starts_with(kReservationPrefix) && is_decimal(value.substr(kReservationPrefix.size()));
}

uint64_t id_in_value(std::string_view value) {
  if (parse_leader(value)) pop_word(value);
  return base::parse_integer<uint64_t>(value.substr(value.find_last_of(" #") + 1)).value_or(0);
}

std::string queue_key(size_t dimensions, std::string_view lock_key) {
  const auto [point, name] = model::split_point_key(dimensions, lock_key);
  return model::origin_code(dimensions) + model::reserved_name("waiters", point, name);
}

}  // namespace cantle::proto::lock
