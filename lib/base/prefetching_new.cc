// Wraps operator new in the programs that use tcmalloc, through the linker's --wrap.
//
// tcmalloc keeps free objects in linked lists, so an allocation stalls if the next object is not in the CPU's cache.
// A new object still holds its link, which lets this fetch the next one ahead of time. Any other value is harmless.
#include <cstddef>
#include <cstring>

// NOLINTBEGIN(bugprone-reserved-identifier,readability-identifier-naming)
extern "C" {

[[gnu::weak]] void* __real__Znwm(size_t size);  // absent from programs that do not wrap

void* __wrap__Znwm(size_t size) {
  void* object = __real__Znwm(size);
  const char* next = nullptr;
  std::memcpy(&next, object, sizeof next);  // the smallest size class has 8 bytes
  __builtin_prefetch(next, 1);
  return object;
}
}
// NOLINTEND(bugprone-reserved-identifier,readability-identifier-naming)
