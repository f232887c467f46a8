// The catalog of all metrics. A metric must be listed here and in cantle-monitoring(7).
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <string_view>

namespace cantle::metrics {

enum class Type : uint8_t { counter, gauge, histogram };
constexpr size_t kLabelsMax = 2;

struct Metric {
  std::string_view name;
  Type type;
  std::array<std::string_view, kLabelsMax> labels;  // unused ones are empty
  std::string_view programs;                        // separated by spaces; empty: every daemon
  std::string_view help;
  std::string_view status_count = {};  // the entry of partd's status counts that supplies the value, if any
};

std::span<const Metric> catalog();

}  // namespace cantle::metrics
