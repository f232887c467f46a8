// Alive: lets a callback check whether its owner still exists. Capture flag() and test it first.
#pragma once

#include <memory>

namespace cantle::partd {

class Alive {
 public:
  Alive() = default;
  ~Alive() { *flag_ = false; }
  Alive(const Alive&) = delete;
  Alive& operator=(const Alive&) = delete;
  std::shared_ptr<const bool> flag() const { return flag_; }

 private:
  std::shared_ptr<bool> flag_ = std::make_shared<bool>(true);
};

}  // namespace cantle::partd
