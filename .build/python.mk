# The Python package in $(B)/python, which can be imported from there. The Makefile includes this file.

# The module uses the limited API, so the headers of any Python from 3.10 on will do.
PYTHON_INCLUDE ?= $(patsubst %/Python.h,%,$(lastword $(sort $(wildcard /usr/include/python3*/Python.h))))
PYTHON_CPPFLAGS := $(PYTHON_INCLUDE:%=-isystem %)
EXTENSION := $(B)/python/cantle/_native.abi3.so
EXTENSION_OBJECTS := $(call obj,$(wildcard lib/api/python/native/*.cc))
PYTHON_MODULES := $(patsubst lib/api/%,$(B)/%,$(wildcard lib/api/python/cantle/*.py* lib/api/python/cantle/py.typed))

.PHONY: python python-package python-headers
# pip runs this target, so it must not install packages.
python: ## build only libcantle and the Python package
	+@$(BUILD) python-package
python-package: $(EXTENSION) $(PYTHON_MODULES)
	@rm -f $(filter-out $^,$(wildcard $(B)/python/cantle/*.py))
python-headers:
	@[ -e '$(PYTHON_INCLUDE)/Python.h' ] || { echo "cannot find Python.h; install python3-dev, or set PYTHON_INCLUDE" >&2; exit 1; }
ifneq ($(PYTHON_INCLUDE),)
programs: python-package
else
programs: no-python-package
.PHONY: no-python-package
no-python-package:
	@echo "skipping the Python package: install python3-dev, or set PYTHON_INCLUDE"
endif

$(PYTHON_MODULES): $(B)/%: lib/api/%
	@install -D -m 644 $< $@
$(EXTENSION_OBJECTS): private CPPFLAGS += $(PYTHON_CPPFLAGS)
$(EXTENSION_OBJECTS): private CXXFLAGS += -fvisibility=hidden -fvisibility-inlines-hidden
$(EXTENSION_OBJECTS): private PCH :=
$(EXTENSION_OBJECTS): | python-headers
# $(call link_extension,FILE,LIBRARY_PATH). With DT_RPATH, unlike DT_RUNPATH, the interpreter's own search path still
# applies, so a conda Python gets its own OpenSSL and libstdc++.
link_extension = $(CXX) $(LDFLAGS) -shared $(EXTENSION_OBJECTS) $(RUNTIME_ADDITIONS) $(B)/lib/$(LIBRARY) \
  -Wl,--version-script,lib/api/python/native/exports.map,--gc-sections,--disable-new-dtags $(2:%=-Wl,-rpath,'%') -o $(1)
$(EXTENSION): $(EXTENSION_OBJECTS) lib/api/python/native/exports.map | $(B)/lib/$(LIBRARY)
	@mkdir -p $(@D); echo "  LINK  $@"; $(call link_extension,$@.$$$$,$$ORIGIN/../../lib) && mv $@.$$$$ $@

ifneq ($(SAN),)
python-package: | $(B)/test/python
$(B)/test/python: test/library/python/interpreter.c | python-headers
	@mkdir -p $(@D) && $(CXX) $(LDFLAGS) $(PYTHON_CPPFLAGS) -x c $< -rdynamic -Wl,--no-as-needed -l$(notdir $(PYTHON_INCLUDE)) -o $@
endif
