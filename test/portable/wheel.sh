#!/bin/bash
# wheel.sh WHEEL ARCHIVE: in minimal roots of Debian 12 and 13, an ordinary user installs the wheel with pip and runs the
# examples of cantle-guide(7) against the archive's servers. Then pip builds the package from a clone of HEAD on this machine.
# shellcheck disable=SC2016  # the scripts expand their variables inside the root
set -euo pipefail
wheel=$(realpath "$1") archive=$(realpath "$2")
# shellcheck source=test/portable/roots.bash
source "${0%/*}/roots.bash"
home=$root/home/user clone=$PWD

# new_venv DIRECTORY [FLAG...]
new_venv() { as_user 300 "python3 -m venv ${*:2} $1 && $1/bin/pip -q install --no-index cantle-*.whl"; }
run_guide() {
  as_user 900 "cantle-local run -- $1/bin/python guide.py cantle-guide.7" PATH=/home/user/servers/bin:/usr/bin:/bin
}

for release in 12 13; do
  new_root $release
  install_packages --no-install-recommends python3-venv
  cp "$wheel" "$archive" man/cantle-guide.7 test/library/python/guide.py test/portable/wheel_libraries.py "$home"
  as_user 60 'mkdir servers && tar -xzf cantle-*.tar.gz -C servers --strip-components 1'
  new_venv venv
  for order in 'cantle ssl libxxhash.so.0' 'libxxhash.so.0 ssl cantle'; do as_user 60 "venv/bin/python wheel_libraries.py $order"; done
  echo "ok: on Debian $release, the wheel shares only OpenSSL, libstdc++ and glibc with the process"

  run_guide venv
  echo "ok: Debian $release runs the guide's examples"

  git archive --prefix source/ HEAD .build lib/api | tar -x -C "$home"
  ! as_user 60 'venv/bin/pip install --no-index ./source/lib/api/python' >"$work/output" 2>&1 || die "pip built cantle without a compiler"
  grep -q 'sudo apt-get install .* make .*libuv1-dev' "$work/output" || die "pip did not name the missing packages: $(<"$work/output")"
  echo "ok: without the build tools, an installation from source prints the command that installs them"

  install_packages --no-install-recommends python3-pytest
  new_venv pytest-venv --system-site-packages
  as_user 60 'pytest-venv/bin/python -m pytest --fixtures' | grep '^cantle_client ' >/dev/null || die "pytest did not find the plugin"
  run_guide pytest-venv
  echo "ok: on Debian $release, pytest finds the plugin and runs the guide's test"
done

cd "$home"/venv/lib/python3*/site-packages
! readelf -d cantle/*.so cantle/lib/*.so* | grep RUNPATH || die "a library ignores the interpreter's search path"
for file in cantle/{py.typed,_native.pyi} cantle-*.dist-info/licenses/{copyright,libuv1,libisal2,libxxhash0,common-licenses/Apache-2.0}; do
  [ -f "$file" ] || die "the wheel lacks $file"
done

# This compiles libcantle again, which is quick if the compiler cache has it.
cd "$work"
/usr/bin/python3 -m venv venv
venv/bin/pip -q install --no-index "git+file://$clone#subdirectory=lib/api/python"
venv/bin/python "$home/wheel_libraries.py" cantle ssl libxxhash.so.0
"$home/servers/bin/cantle-local" run -- venv/bin/python -c 'import cantle; cantle.Client().create_table("orders")'
echo "ok: pip builds and installs the package from a git URL"
echo "test-wheel: ok"
