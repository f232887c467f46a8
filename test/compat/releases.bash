# shellcheck shell=bash
# The release that this tree must serve beside, and roll back to.
export LAST_VERSION=1.0.0 LAST_RELEASE=542aabf1
