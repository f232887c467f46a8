// Lifetime: drops the callbacks of an object that has been destroyed.
//
//   session_.get(path, lifetime_.guard([this](Result<Node> node) { ... }));
//
// Declare it as the last member, or call end() first in the destructor, if destroying other members runs callbacks.
// guard() moves the lambda, which copies its const captures; on hot paths, capture those as `name = name`.
// Threads: any thread may copy or destroy a guarded callback; only the owner's thread may call it.
#pragma once

#include <memory>
#include <type_traits>
#include <utility>

namespace cantle::base {

class Lifetime {
 public:
  // True until the lifetime ends. For code that must do something either way, or whose callee may destroy the owner.
  class Token {
   public:
    explicit operator bool() const { return alive_ && *alive_; }

   private:
    friend Lifetime;
    std::shared_ptr<bool> alive_;
  };

  Lifetime() { renew(); }
  ~Lifetime() { end(); }
  Lifetime(const Lifetime&) = delete;
  Lifetime& operator=(const Lifetime&) = delete;

  template <class F>
  struct Guarded {
    Token alive;
    mutable F callback;
    template <class... Args>
    std::invoke_result_t<F&, Args...> operator()(Args&&... args) const {
      if (alive) callback(std::forward<Args>(args)...);
    }
  };
  // Wraps a callback that returns void, so that it does nothing once the lifetime has ended.
  template <class F>
  Guarded<F> guard(F callback) const {
    return {token_, std::move(callback)};
  }
  Token token() const { return token_; }

  void end() {
    if (token_) *token_.alive_ = false;
  }
  // Drops the callbacks guarded so far, but not later ones.
  void renew() {
    end();
    token_.alive_ = std::make_shared<bool>(true);
  }

 private:
  Token token_;
};

}  // namespace cantle::base
