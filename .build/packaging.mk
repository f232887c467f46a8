# Installation, Debian packages, the archive, the wheel and the container image, with their tests. The Makefile includes this file.

PREFIX ?= /usr/local
DESTDIR ?=
# Not outside the home of somebody who installs there.
SYSCONFDIR ?= $(if $(filter /usr /usr/local,$(PREFIX:/=)),/etc,$(PREFIX)/etc)
LIBDIR ?= $(PREFIX)/lib
PYTHONDIR ?= $(shell $(BUILD_BACKEND) --site-directory $(PREFIX))
UNITDIR ?= $(PREFIX)/lib/systemd/system
.PHONY: install install-library install-programs install-python deb deb-deps packages test-deb test-deb-trixie dist archive image \
  library wheel test-dist test-wheel test-image test-clean-root
install: all ## install to PREFIX and SYSCONFDIR, below DESTDIR
	+@$(MAKE) --no-print-directory install-programs install-library $(if $(PYTHON_INCLUDE),install-python)
	$(if $(DESTDIR),,[ "$$(id -u)" != 0 ] || /sbin/ldconfig)
# These three install what is already built.
install-library:
	install -D -m 644 -t $(DESTDIR)$(LIBDIR) $(B)/lib/$(LIBRARY)
	ln -sf $(LIBRARY) $(DESTDIR)$(LIBDIR)/libcantle.so
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/include/cantle lib/api/cantle/*.h
	install -m 644 -t $(DESTDIR)$(PREFIX)/include lib/api/cantle.h
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/doc/cantle/examples etc/examples/*.{c,cc,py,sh}
	sed 's|@PREFIX@|$(PREFIX)|; s|@LIBDIR@|$(LIBDIR)|; s|@VERSION@|$(VERSION)|' lib/api/cantle.pc.in | install -D -m 644 /dev/stdin $(DESTDIR)$(LIBDIR)/pkgconfig/cantle.pc
install-programs:
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/share/man $(DESTDIR)$(SYSCONFDIR)/cantle $(DESTDIR)$(UNITDIR)
	install -m 755 $(addprefix $(B)/bin/,$(BINARIES) $(SCRIPTS)) $(DESTDIR)$(PREFIX)/bin
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/lib/cantle $(OWNER_ONLY)
	for p in man/*.[1-8]; do install -D -m 644 $$p $(DESTDIR)$(PREFIX)/share/man/man$${p##*.}/$${p##*/}; done
	for s in $(SUBPROGRAMS); do p=$$(basename man/$${s%-*}.[18]); ln -sf $$p $(DESTDIR)$(PREFIX)/share/man/man$${p##*.}/$$s.$${p##*.}; done
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/doc/cantle lib/design/interface.md
	for u in systemd/*.service systemd/*.target systemd/*.timer; do sed 's|@PREFIX@|$(PREFIX)|g; s|/etc/cantle/|$(SYSCONFDIR)/cantle/|g' $$u >$(DESTDIR)$(UNITDIR)/$${u##*/}; done
	for g in httpgate respgate; do sed '/^Description=/s/$$/ %i/; s/\.env$$/-%i.env/' $(DESTDIR)$(UNITDIR)/$$g.service >$(DESTDIR)$(UNITDIR)/$$g@.service; done
	install -D -m 644 systemd/cantle.sysusers $(DESTDIR)$(PREFIX)/lib/sysusers.d/cantle.conf
	install -D -m 644 systemd/cantle.tmpfiles $(DESTDIR)$(PREFIX)/lib/tmpfiles.d/cantle.conf
	for p in $(filter-out $(SUBPROGRAMS),$(BINARIES)) $(SCRIPTS); do install -D -m 644 etc/completion/cantle.bash $(DESTDIR)$(PREFIX)/share/bash-completion/completions/$$p; done
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/cantle/prometheus etc/prometheus/*.yml
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/cantle/grafana etc/grafana/*.json
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/cantle/haproxy etc/haproxy/haproxy.cfg
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/cantle/bats etc/bats/cantle.bash
	install -D -m 644 etc/completion/_cantle $(DESTDIR)$(PREFIX)/share/zsh/$(if $(filter /usr,$(PREFIX:/=)),vendor-completions,site-functions)/_cantle
	for c in etc/*.conf; do [ -e $(DESTDIR)$(SYSCONFDIR)/cantle/$${c##*/} ] || install -m 644 $$c $(DESTDIR)$(SYSCONFDIR)/cantle; done
install-python:
	$(BUILD_BACKEND) $(DESTDIR)$(PYTHONDIR)
	$(call link_extension,$(DESTDIR)$(PYTHONDIR)/cantle/$(notdir $(EXTENSION)),$(if $(filter /usr,$(PREFIX:/=)),,$(LIBDIR)))

BUILD_BACKEND := python3 -B lib/api/python/build_backend.py
WHEEL = $(B)/cantle-$(VERSION)-cp310-abi3-linux_$(shell uname -m).whl
library: ## build only libcantle
	+@$(BUILD) $(B)/lib/$(LIBRARY)
wheel: ## build the Python package, with libcantle inside, as a wheel in build/release
	@.build/deps.sh build bundle python
	+@$(MAKE) --no-print-directory python
	@$(BUILD_BACKEND) --wheel $(B)

deb-deps:
	@.build/deps.sh build bundle python deb
deb: deb-deps ## build Debian packages in build/release/deb (DEB_COMPRESS='-Zgzip -z1' is faster)
	+@$(BUILD) programs
	+@$(MAKE) --no-print-directory packages
packages:
	@rm -rf --one-file-system $(B)/deb
	+@$(MAKE) -s install-programs install-library install-python DESTDIR=$(B)/deb/source/stage PREFIX=/usr \
	  SYSCONFDIR=/etc PYTHONDIR=/usr/lib/python3/dist-packages \
	  UNITDIR=/lib/systemd/system LIBDIR=/usr/lib/$$(dpkg-architecture -qDEB_HOST_MULTIARCH)
	@.build/deb.sh $(B)/deb $(VERSION)
test-deb: deb ## run lintian, then a cluster from the packages in a clean Debian root (needs root)
	@.build/deps.sh deb-test
	@test/deb/run.sh $(B)/deb
# Clean Debian roots are cached here.
ROOTS ?= build/roots
test-deb-trixie: deb ## run a cluster from the packages on Debian 13 (needs root)
	@.build/deps.sh deb-test
	@DEB_ROOT=$(ROOTS)/trixie-systemd DEB_CODENAME=trixie DEB_LINT=0 test/deb/run.sh $(B)/deb guest

ARCHIVE = $(B)/cantle-$(VERSION)-linux-$(shell uname -m).tar.gz
IMAGE = $(ARCHIVE:.tar.gz=-image.tar)
dist: ## build a relocatable archive of the programs, libcantle and the manual in build/release
	@.build/deps.sh build bundle
	+@$(BUILD) programs
	+@$(MAKE) --no-print-directory archive
archive:
	@rm -rf --one-file-system $(B)/dist
	+@$(MAKE) -s install-programs install-library DESTDIR=$(B)/dist PREFIX=/usr/local SYSCONFDIR=/etc LIBDIR=/usr/local/lib
	@.build/dist.sh $(B)/dist $(ARCHIVE)
image: dist ## build a container image in build/release, with buildah or podman
	@.build/deps.sh image
	@.build/image.sh $(ARCHIVE) $(IMAGE) $(VERSION)
test-dist: dist ## run the README's example and the C example from the archive in minimal Debian 12 and 13 roots (needs root)
	@.build/deps.sh roots
	@ROOTS=$(ROOTS) test/portable/archive.sh $(ARCHIVE)
test-wheel: dist wheel ## install the wheel with pip and run the guide's examples in minimal Debian 12 and 13 roots (needs root)
	@.build/deps.sh roots wheel-test
	@ROOTS=$(ROOTS) test/portable/wheel.sh $(WHEEL) $(ARCHIVE)
test-image: deps image ## run the image's entry point in namespaces (needs root)
	@test/portable/image.sh $(IMAGE)
test-clean-root: ## run make demo and make test in a clean root of DEBIAN=12 or 13, as a user with sudo (needs root)
	@.build/deps.sh roots
	@ROOTS=$(ROOTS) test/portable/clean_root.sh $(or $(DEBIAN),13)
