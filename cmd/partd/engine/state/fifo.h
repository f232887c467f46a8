// Fifo: a queue in one contiguous buffer. Unlike std::deque, a short queue does not allocate as items pass through it.
//
// Every change invalidates iterators and references. A queue that was moved from must not be used.
#pragma once

#include <cstddef>
#include <utility>
#include <vector>

namespace cantle::store {

template <class T>
class Fifo {
 public:
  using const_iterator = typename std::vector<T>::const_iterator;

  void push_back(T&& item) { items_.push_back(std::move(item)); }
  void pop_back() { items_.pop_back(); }
  void pop_front() {
    [[maybe_unused]] const T removed = std::move(items_[first_++]);
    if (first_ < size()) return;
    items_.erase(items_.begin(), begin());
    first_ = 0;
    if (items_.capacity() > kSpareMax + 4 * items_.size()) items_.shrink_to_fit();
  }
  const_iterator insert(const_iterator before, T&& item) { return items_.insert(before, std::move(item)); }
  const_iterator erase(const_iterator at) { return items_.erase(at); }
  void clear() { *this = {}; }

  size_t size() const { return items_.size() - first_; }
  bool empty() const { return size() == 0; }
  T& front() { return items_[first_]; }
  const T& front() const { return items_[first_]; }
  T& back() { return items_.back(); }
  const T& back() const { return items_.back(); }
  typename std::vector<T>::iterator begin() { return items_.begin() + static_cast<ptrdiff_t>(first_); }
  typename std::vector<T>::iterator end() { return items_.end(); }
  const_iterator begin() const { return items_.begin() + static_cast<ptrdiff_t>(first_); }
  const_iterator end() const { return items_.end(); }

 private:
  static constexpr size_t kSpareMax = 8;  // capacity that an empty queue keeps

  std::vector<T> items_;
  size_t first_ = 0;  // earlier items have been popped
};

}  // namespace cantle::store
