// SlotMap: pointers by generated ID, without hashing. An ID is never zero, and finds nothing once it has been taken.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

namespace cantle::proto::quorum {

// A small index that no two live IDs of one SlotMap share.
constexpr size_t slot_index(uint64_t id) { return static_cast<uint32_t>(id); }

template <class T, class Pointer = std::unique_ptr<T>>
class SlotMap {
 public:
  uint64_t add(Pointer value) {
    if (free_.empty()) {
      free_.push_back(slots_.size());
      slots_.push_back({kGeneration + slots_.size(), nullptr});
    }
    auto& slot = slots_[free_.back()];
    free_.pop_back();
    slot.value = std::move(value);
    size_++;
    return slot.id;
  }
  T* find(uint64_t id) const {
    const auto index = slot_index(id);
    return index < slots_.size() && slots_[index].id == id ? std::to_address(slots_[index].value) : nullptr;
  }
  // Null if there is no such ID.
  Pointer take(uint64_t id) {
    if (find(id) == nullptr) return nullptr;
    auto& slot = slots_[slot_index(id)];
    slot.id += kGeneration;
    if (slot.id >= kGeneration) free_.push_back(slot_index(id));  // else its generations are used up
    size_--;
    return std::exchange(slot.value, nullptr);
  }
  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }

 private:
  static constexpr uint64_t kGeneration = uint64_t{1} << 32;
  struct Slot {
    uint64_t id;
    Pointer value;
  };
  std::vector<Slot> slots_;
  std::vector<size_t> free_;
  size_t size_ = 0;
};

}  // namespace cantle::proto::quorum
