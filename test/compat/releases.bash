# shellcheck shell=bash
# The release that this tree must serve beside, and roll back to.
export LAST_VERSION=0.9.0 LAST_RELEASE=f05d089f
