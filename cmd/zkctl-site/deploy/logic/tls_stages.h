// The stages from a plaintext ZooKeeper ensemble to one that requires TLS.
//
// Each is deployed to all hosts before the next, and hosts that are one stage apart work together.
#pragma once

#include <cstddef>

namespace cantle::deploy {

constexpr size_t kTlsOff = 0;       // a site that was set up before release 1.0.0 starts here
constexpr size_t kTlsAccepted = 1;  // every port accepts TLS and plaintext
constexpr size_t kTlsUsed = 2;      // peers and clients connect with TLS
constexpr size_t kTlsRequired = 3;  // peers refuse plaintext, and each member's plaintext port moves to loopback

}  // namespace cantle::deploy
