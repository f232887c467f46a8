# shellcheck shell=bash
# The commits of the releases. RELEASE is 0.1.0.
export RELEASE=a00a156 RELEASE_040=54c9351 RELEASE_050=c9be29a RELEASE_060=24149c17
export LAST_VERSION=0.6.0 LAST_RELEASE=$RELEASE_060
