// ISA-L 2.30 returns from its AVX-512 routines without VZEROUPPER. Until the thread runs that instruction, every change
// between SSE and AVX code stalls the CPU, which affects most short calls of memcpy().
#pragma once

namespace cantle::base {

#ifdef __x86_64__
[[gnu::target("avx"), gnu::noinline]] inline void vzeroupper() { __builtin_ia32_vzeroupper(); }
#endif

// Call this after every function of ISA-L.
inline void clear_vector_state() {
#ifdef __x86_64__
  if (__builtin_cpu_supports("avx")) vzeroupper();
#endif
}

}  // namespace cantle::base
