# cx: build, check, install. One file, no recursion.
#
#   make                              the tools, into build/
#   make CC=aarch64-linux-gnu-gcc     for arm64, after `scripts/setup arm64`; BUILD=DIR builds into another folder
#   make WERROR=1                     a warning is an error, as in scripts/test and in a release
#   make DEBUG=1                      for a debugger, into build-debug/
#   make SANITIZE=address,undefined   instrumented, into build-address,undefined/
#   make unit                         the unit tests
#   make fuzz-run FUZZ_SECONDS=60     the fuzz targets by clang, into build-fuzz/
#   make bench                        speed beside peers, as a table; bench-doc writes that of doc/performance.md
#   make footprint                    the size of the package, and the memory and CPU time of idle daemons
#   make curves                       cost against size
#   make reference                    writes configuration.md, checks.md and limits.md of doc/reference, and doc/agents/api.md
#   make layers style                 architecture and style of the sources
#   make install uninstall            DESTDIR= PREFIX=/usr/local UNITS_DIR=PREFIX/lib/systemd/system
#   make deb                          build/cx_VERSION_ARCH.deb
#   make release RELEASE_KEY=FILE     signed packages for each Debian and CPU, and their apt repository, into build/release
#   make release UNSIGNED=1           only the packages and their sums

# ---- what

VERSION := 0.8.0
TOOLS   := $(patsubst tools/%/main.c,%,$(wildcard tools/*/main.c))

# ---- how

MAKEFLAGS += --no-builtin-rules

CC       ?= gcc
PREFIX   ?= /usr/local
VARIANT  := $(if $(SANITIZE),-$(SANITIZE))$(if $(DEBUG),-debug)
BUILD    := build$(VARIANT)

# CROSS: the CPU that CC builds for, when it is not this host's. Debian has the libraries of each in a folder of its own.
cpu_of    = $(firstword $(subst -, ,$(shell $(1) -dumpmachine 2>/dev/null)))
CROSS    := $(if $(filter-out cc,$(CC)),$(filter-out $(shell uname -m) $(call cpu_of,cc),$(call cpu_of,$(CC))))
ifneq ($(CROSS),)
PKG_CONFIG_LIBDIR ?= /usr/lib/$(CROSS)-linux-gnu/pkgconfig:/usr/share/pkgconfig
PKG_CONFIG        ?= PKG_CONFIG_LIBDIR=$(PKG_CONFIG_LIBDIR) pkg-config
EMULATOR          ?= $(firstword $(shell command -v qemu-$(CROSS)-static) qemu-$(CROSS))
ARCHITECTURE      := $(patsubst x86_64,amd64,$(patsubst aarch64,arm64,$(CROSS)))
ifeq ($(origin AR),default)
AR := $(shell $(CC) -print-prog-name=ar)
endif
endif
PKG_CONFIG ?= pkg-config

# The C library of msgpack-c has one name in Debian 13, another in Debian 12.
MSGPACK  := $(shell $(PKG_CONFIG) --exists msgpack-c && echo msgpack-c || echo msgpack)
PACKAGES := libssl libcrypto libcurl libevent libevent_openssl libevent_pthreads libsodium \
            libarchive libzstd sqlite3 jansson yaml-0.1 zlib expat mount libacl $(MSGPACK)

override CPPFLAGS += -Ilib -Itools -D_GNU_SOURCE -MMD -MP
WARNINGS := -Wall -Wextra -Wshadow -Wconversion -Wstrict-prototypes -Wformat=2
# Our constants are enums without a name, and a double holds each of them exactly.
WARNINGS += $(if $(findstring clang,$(shell $(CC) --version 2>/dev/null)),-Wno-enum-float-conversion)
# UBSan names an overflow and its place; -ftrapv would end the program before that.
HARDEN   := -fstack-protector-strong -fstack-clash-protection -fPIE $(if $(SANITIZE),,-ftrapv)
# The CPU checks where calls and returns lead.
HARDEN_x86_64  := -fcf-protection
HARDEN_aarch64 := -mbranch-protection=standard
HARDEN   += $(HARDEN_$(call cpu_of,$(CC)))
# Unless the user gives CFLAGS, the usual build has Debian's flags, so the tests and the package share its objects.
# Ubuntu's link-time optimisation would compile the library again for each program.
debian_flags = $(shell $(if $(CROSS),DEB_HOST_ARCH=$(ARCHITECTURE)) DEB_BUILD_MAINT_OPTIONS='hardening=+all optimize=-lto' \
                 dpkg-buildflags --get $(1) 2>/dev/null)
ifneq ($(SANITIZE)$(DEBUG),)
CFLAGS   ?= -O1 -g -fno-omit-frame-pointer
else ifeq ($(origin CFLAGS),undefined)
DEBIAN_CPPFLAGS := $(call debian_flags,CPPFLAGS)
# -g1 names functions and lines in a backtrace. Full debug information (DEBUG=1) makes the build a fifth slower.
CFLAGS   := $(or $(call debian_flags,CFLAGS),-O2) -g1 $(filter-out -D_FORTIFY_SOURCE=%,$(DEBIAN_CPPFLAGS))
# Debian makes errors of some warnings. That holds for its package, and changes no object.
CFLAGS   := $(if $(filter-out 0,$(WERROR))$(filter deb,$(MAKECMDGOALS)),$(CFLAGS),$(filter-out -Werror=%,$(CFLAGS)))
override LDFLAGS := $(call debian_flags,LDFLAGS) $(LDFLAGS)
endif
# Ubuntu's gcc defines _FORTIFY_SOURCE by itself, and a second definition is a warning. A level in the user's flags stays.
FORTIFY  := $(if $(SANITIZE)$(DEBUG),,$(or $(filter -D_FORTIFY_SOURCE=%,$(DEBIAN_CPPFLAGS)),-D_FORTIFY_SOURCE=2))
HARDEN   += $(if $(findstring _FORTIFY_SOURCE,$(CPPFLAGS) $(CFLAGS)),,-U_FORTIFY_SOURCE $(FORTIFY))
INCLUDES := $(shell $(PKG_CONFIG) --cflags $(PACKAGES) 2>/dev/null)
override CFLAGS += -std=gnu11 $(WARNINGS) $(HARDEN) $(INCLUDES) \
                   $(if $(SANITIZE),-fsanitize=$(SANITIZE) -fno-sanitize-recover=all)
override LDFLAGS += -pie -Wl,-z,relro,-z,now,--as-needed $(if $(SANITIZE),-fsanitize=$(SANITIZE))
LDLIBS   := $(shell $(PKG_CONFIG) --libs $(PACKAGES) 2>/dev/null) -lm -pthread

# Everything that a recipe in this file writes goes below BUILD.
objects   = $(patsubst %.c,$(BUILD)/%.o,$(wildcard $(1)))
# tool_parts TOOL,BUILD_DIRECTORY: the objects of a tool, all but main.o.
tool_parts = $(patsubst %.c,$(2)/%.o,$(filter-out tools/$(1)/main.c,$(wildcard tools/$(1)/*.c tools/$(1)/*/*.c)))
LIBCX    := $(BUILD)/libcx.a
BINARIES := $(TOOLS:%=$(BUILD)/cx-%)
UNITS    := $(patsubst test/unit/%.c,$(BUILD)/unit/%,$(wildcard test/unit/test_*.c))
FIXTURES := $(call objects,$(filter-out test/unit/test_%,$(wildcard test/unit/*.c)))

# ---- rules

# Few files say the version: another one compiles those alone, and links.
SAYING := lib/cli/cli.o lib/http/client_curl.o test/unit/test_cli.o
SAID    = -DCX_VERSION='"$(VERSION)"'
$(SAYING:%=$(BUILD)/%) $(SAYING:%=build-fuzz/%): override CPPFLAGS += $(SAID)
$(SAYING:%=$(BUILD)/%): $(BUILD)/said
$(BUILD)/said: FORCE
	@mkdir -p $(@D)
	@echo $(VERSION) | cmp -s - $@ || echo $(VERSION) >$@
FORCE:

# Another compiler compiles everything again.
$(BUILD)/compiler: FORCE
	@$(PKG_CONFIG) --print-errors --exists $(PACKAGES) || \
	  { echo "libraries are missing: scripts/setup $(or $(ARCHITECTURE),build) installs them" >&2; exit 1; }
	@mkdir -p $(@D)
	@echo '$(CC)' | cmp -s - $@ || echo '$(CC)' >$@

# Rules stand above `all`, which is what plain `make` makes all the same.
.DEFAULT_GOAL := all
.PHONY: FORCE all unit fuzz fuzz-run bench bench-doc footprint curves layers style lint manual reference install uninstall deb release clean
.SECONDARY:
.SECONDEXPANSION:
.DELETE_ON_ERROR:

all: $(LIBCX) $(BINARIES)

# A new compiler's new warning must not stop a user. What it said is kept beside the object, so WERROR=1 compiles again
# the files that had a warning, and only those.
ifeq ($(filter-out 0,$(WERROR)),)
ON_WARNING = 2>$@.warnings; status=$$?; test ! -s $@.warnings || cat $@.warnings >&2; exit $$status
else
ON_WARNING = -Werror && : >$@.warnings
$(basename $(shell find $(BUILD) -name '*.o.warnings' -size +0 2>/dev/null)): FORCE
endif

$(BUILD)/%.o: %.c Makefile $(BUILD)/compiler
	@mkdir -p $(@D)
	$(CC) $(CPPFLAGS) $(CFLAGS) $(TEST_OPT) -pipe -c -o $@ $< $(ON_WARNING)

$(LIBCX): $(call objects,lib/*/*.c lib/*/*/*.c)
	@rm -f $@
	$(AR) rcs $@ $^

$(TOOLS:%=$(BUILD)/tools/%.a): $(BUILD)/tools/%.a: $$(call tool_parts,$$*,$$(BUILD))
	@rm -f $@
	$(AR) rcs $@ $^

$(BINARIES): $(BUILD)/cx-%: $(BUILD)/tools/%/main.o $$(call tool_parts,$$*,$$(BUILD)) $(LIBCX)
	$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)

# A unit test takes longer to optimise than to run, unless it is a simulation.
TEST_OPT :=
$(BUILD)/test/unit/%.o: TEST_OPT = $(if $(filter test_gossip_% test_lease_%,$(@F)),,-O0 -U_FORTIFY_SOURCE)

# The 250 programs of the tests are linked in a third of the time by lld, where it is installed. For such small
# programs, more threads only cost time. A cross compiler does not find it.
TEST_LINKER := $(if $(CROSS),,$(if $(shell command -v ld.lld),-fuse-ld=lld -Xlinker --threads=1))

# A unit test or fuzz target links the archive of each tool whose headers it includes, as "TOOL/part.h", itself or
# through a header beside it. archives_for SOURCE,BUILD_DIRECTORY names those archives.
included     = $(patsubst "%",%,$(filter "%.h",$(file <$(1))))
all_included = $(call included,$(1)) \
               $(foreach header,$(wildcard $(addprefix $(dir $(1)),$(call included,$(1)))),$(call all_included,$(header)))
archives_for = $(sort $(foreach header,$(wildcard $(addprefix tools/,$(call all_included,$(1)))), \
                 $(2)/tools/$(word 2,$(subst /, ,$(header))).a))

$(BUILD)/unit/%: $(BUILD)/test/unit/%.o $(FIXTURES) $$(call archives_for,test/unit/$$*.c,$$(BUILD)) $(LIBCX)
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $(LDFLAGS) $(TEST_LINKER) -o $@ $^ $(LDLIBS) -lcmocka

$(BUILD)/bench/%: $(BUILD)/test/bench/%.o $$(call archives_for,test/bench/$$*.c,$$(BUILD)) $(LIBCX)
	@mkdir -p $(@D)
	$(CC) $(CFLAGS) $(LDFLAGS) -o $@ $^ $(LDLIBS)

-include $(shell find $(BUILD) -name '*.d' -type f 2>/dev/null)

# The assembler includes these files, and writes no dependencies for them.
$(addsuffix /tools/node/shared/database.o,$(BUILD) build-fuzz): $(wildcard tools/node/shared/*.sql)
$(addsuffix /tools/bundle/redact/words.o,$(BUILD) build-fuzz): tools/bundle/redact/words.txt
$(addsuffix /lib/cli/view.o,$(BUILD) build-fuzz): lib/cli/views.txt
# Nor does ccache see them, but it sees the flags.
%/lib/cli/view.o: private override CPPFLAGS += -DCX_VIEWS_SUM=$(firstword $(shell cksum lib/cli/views.txt))

# The types that answers and output must have.
%/types.txt: scripts/schema-types.jq $(wildcard share/schemas/*.json) share/schemas
	@command -v jq >/dev/null || { echo "jq is missing: scripts/setup build installs it" >&2; exit 1; }
	@mkdir -p $(@D)
	jq -nr -f $< share/schemas/*.json >$@
TYPED := $(addsuffix /lib/base/json_types.o,$(BUILD) build-fuzz)
$(TYPED): %/lib/base/json_types.o: %/types.txt
$(TYPED): private override CPPFLAGS += -DCX_TYPES_TABLE='"$(@:lib/base/json_types.o=types.txt)"'

# ---- fuzz

# libFuzzer is clang's, so these objects have a folder and flags of their own. What a run finds is
# kept below FUZZ; test/fuzz/corpus holds the seeds.
FUZZ         := build-fuzz
FUZZ_SECONDS ?= 10
FUZZ_CC      ?= clang
# scripts/test, which runs each target for seconds only, has -O0: that is built in a quarter of the time.
FUZZ_OPT     ?= -O1
FUZZ_FLAGS    = -std=gnu11 $(FUZZ_OPT) -gline-tables-only -fno-omit-frame-pointer -Wall -Wextra $(INCLUDES) \
                -fsanitize=address,undefined -fno-sanitize-recover=all
FUZZ_LDFLAGS  = $(TEST_LINKER) -Wl,--as-needed
FUZZERS      := $(patsubst test/fuzz/%.c,$(FUZZ)/%,$(wildcard test/fuzz/fuzz_*.c))

# Clang would spend a fifth of its time on the same headers of the system, so it reads them once.
# Clang rejects the precompiled file after an update of clang or of a header, so every run makes it again.
FUZZ_HEADERS := assert ctype errno fcntl inttypes signal stdarg stdio stdlib string unistd sys/stat \
                event2/event jansson sodium sqlite3 openssl/err openssl/pem openssl/ssl openssl/x509v3
PRECOMPILED  := -include-pch $(FUZZ)/system.pch
$(FUZZ)/system.pch: FORCE
	@mkdir -p $(@D)
	printf '#include <%s.h>\n' $(FUZZ_HEADERS) | \
	  $(FUZZ_CC) -D_GNU_SOURCE $(FUZZ_FLAGS) -fsanitize=fuzzer-no-link -x c-header -o $@ -

# What simulations run takes longer to run than to build. The precompiled headers fit one FUZZ_OPT only.
OPTIMISED    := lib/base/%.o lib/gossip/%.o lib/lease/%.o tools/gossip/core/%.o tools/gossip/timing/%.o tools/gossip/wire/%.o \
                tools/gossip/sim/%.o tools/node/leases/recovery_rules.o test/unit/test_gossip_%.o test/unit/test_lease_%.o
$(OPTIMISED:%=$(FUZZ)/%): private FUZZ_OPT = -O1
$(OPTIMISED:%=$(FUZZ)/%): PRECOMPILED :=

# Coverage counters guide a fuzzer. They only slow a unit test down. There they are turned off one by one, because the
# precompiled headers need the same -fsanitize options.
COVERAGE := -fsanitize=fuzzer-no-link
$(FUZZ)/test/unit/%.o: COVERAGE += -fno-sanitize-coverage=inline-8bit-counters,pc-table,indirect-calls,trace-cmp,stack-depth
# No fuzzer's input reaches these files, so they need no counters.
$(addprefix $(FUZZ)/,lib/base/rng.o lib/lease/%.o tools/gossip/sim/%.o tools/node/leases/recovery_rules.o): COVERAGE :=

$(FUZZ)/test/unit/%.o: private override CPPFLAGS += -DINSTRUMENTED

$(FUZZ)/%.o: %.c Makefile | $(FUZZ)/system.pch
	@mkdir -p $(@D)
	$(FUZZ_CC) $(CPPFLAGS) $(FUZZ_FLAGS) $(PRECOMPILED) $(COVERAGE) -c -o $@ $<

$(FUZZ)/libcx.a: $(patsubst %.c,$(FUZZ)/%.o,$(wildcard lib/*/*.c lib/*/*/*.c))
	@rm -f $@
	$(AR) rcs $@ $^

$(TOOLS:%=$(FUZZ)/tools/%.a): $(FUZZ)/tools/%.a: $$(call tool_parts,$$*,$(FUZZ))
	@rm -f $@
	$(AR) rcs $@ $^

$(FUZZ)/fuzz_%: $(FUZZ)/test/fuzz/fuzz_%.o $$(call archives_for,test/fuzz/fuzz_$$*.c,$(FUZZ)) $(FUZZ)/libcx.a
	$(FUZZ_CC) $(FUZZ_FLAGS) $(FUZZ_LDFLAGS) -fsanitize=fuzzer -o $@ $^ $(LDLIBS)

fuzz: $(FUZZERS)

# The unit tests with the same instrumented objects: sanitizers look at what fuzzing does not reach.
FUZZ_FIXTURES := $(FIXTURES:$(BUILD)/%=$(FUZZ)/%)
$(FUZZ)/unit/%: $(FUZZ)/test/unit/%.o $(FUZZ_FIXTURES) $$(call archives_for,test/unit/$$*.c,$(FUZZ)) $(FUZZ)/libcx.a
	@mkdir -p $(@D)
	$(FUZZ_CC) $(FUZZ_FLAGS) $(FUZZ_LDFLAGS) -fsanitize=fuzzer-no-link -o $@ $^ $(LDLIBS) -lcmocka

# Each target for FUZZ_SECONDS; the first crash ends it and leaves its input below FUZZ.
fuzz-run: $(FUZZERS)
	@for name in $(FUZZERS:$(FUZZ)/fuzz_%=%); do \
	  seeds=test/fuzz/corpus/$$name; test -d $$seeds || seeds=; \
	  echo $(FUZZ)/fuzz_$$name && mkdir -p $(FUZZ)/corpus/$$name && \
	  $(FUZZ)/fuzz_$$name -max_total_time=$(FUZZ_SECONDS) -timeout=10 -rss_limit_mb=2048 \
	    -print_final_stats=1 -verbosity=0 -artifact_prefix=$(FUZZ)/ \
	    $(FUZZ)/corpus/$$name $$seeds || exit 1; \
	done

-include $(shell find $(FUZZ) -name '*.d' -type f 2>/dev/null)

# ---- checks

# Each prints cmocka's own closing lines; the first failure ends it.
unit: $(UNITS)
	@for test in $(UNITS); do echo "$$test" && CX_SHARE=$(CURDIR)/share $(EMULATOR) "$$test" || exit 1; done

# BENCH="backup gossip" runs only these.
bench: $(if $(BENCH),all,deb) $(BUILD)/bench/service_history
	@CX_BUILD=$(CURDIR)/$(BUILD) test/bench/table $(BENCH)

DOC_BENCH := whole-host databases:postgresql,orders,10 move:database frequent undo backup-distant:s3 backup-distant:far backup:dump backup:month footprint
bench-doc: deb
	@CX_BUILD=$(CURDIR)/$(BUILD) test/bench/table --write doc/performance.md $(DOC_BENCH)

footprint: deb
	@CX_BUILD=$(CURDIR)/$(BUILD) test/bench/table footprint

# CURVES="members files" runs only these.
curves: all
	@CX_BUILD=$(CURDIR)/$(BUILD) test/bench/curves $(CURVES)

layers: all
	@CX_BUILD=$(BUILD) scripts/layers
	@scripts/shell-layers

# Each version of clang-format lays some lines out in its own way: that of Debian 12 decides.
style:
	@if clang-format --version | grep -q 'version 14\.'; then \
	  clang-format --dry-run --Werror $$(scripts/sources '*.c' '*.h'); \
	else echo "style: the layout of C is not checked: that takes clang-format 14, of Debian 12"; fi
	scripts/format-json --check share/schemas/*.json
	shfmt -i 4 -ci -d $$(scripts/shell-files)
	scripts/check-arithmetic $$(scripts/shell-files | grep -v '^test/\|^scripts/')
	scripts/check-guards
	@$(MAKE) -s $$(scripts/shell-files | sed 's,.*,$(BUILD)/checked/&.ok,')

# shellcheck is slow. It reads a script again only after a change to it, or to a file that scripts source.
$(BUILD)/checked/%.ok: % .shellcheckrc $(wildcard libexec/*.sh libexec/lib/*.bash libexec/lib/*/*.bash test/*/*.sh test/*/*.bash)
	shellcheck -x $<
	@mkdir -p $(@D) && touch $@

lint:
	@scripts/lint

# ---- manual: what the programs say of themselves

MANUAL := scripts/manual scripts/manual.jq scripts/completion.bash libexec/common.sh share/man/examples \
          share/man/files share/man/environment doc/agents/agents.md doc/agents/reference.md doc/reference/configuration.md
PAGES  := $(TOOLS:%=$(BUILD)/man/cx-%.1) $(BUILD)/man/caxton.1 $(BUILD)/man/cx-scripts.7 $(BUILD)/man/cx-agent.7 \
          $(BUILD)/man/caxton.conf.5
# Other names that people try: `man 5 caxton`, `man 5 cx-config`.
CONF_LINKS := caxton.5 cx-config.5
manual: $(PAGES) $(BUILD)/man/completions

# RUNNABLE: where this host can run the programs. Those for another CPU have a script there that starts the emulator.
RUNNABLE := $(BUILD)$(if $(CROSS),/emulated)
$(BUILD)/emulated/cx-%: $(BUILD)/cx-%
	@command -v $(firstword $(EMULATOR)) >/dev/null || \
	  { echo "$(EMULATOR) is missing, which runs the programs for their manual: apt install qemu-user" >&2; exit 1; }
	@mkdir -p $(@D)
	printf '#!/bin/sh\nexec %s "$${0%%/*}/../%s" "$$@"\n' '$(EMULATOR)' $(@F) >$@ && chmod +x $@

$(BUILD)/man/%: $$(filter $(BINARIES),$(BUILD)/$$(basename $$*)) $(MANUAL) $(wildcard libexec/* runbooks/*) | $(TOOLS:%=$(RUNNABLE)/cx-%)
	@mkdir -p $(@D)
	CX_BUILD=$(abspath $(RUNNABLE)) scripts/manual $(if $(filter completions,$*),$*,man $(basename $*)) >$@

reference: $(BUILD)/cx-config
	CX_BUILD=$(CURDIR)/$(BUILD) scripts/reference

# ---- install

# Everything finds the rest from where it is itself: the tree works at any PREFIX, and after a move.
SHARE       := $(PREFIX)/share/cx
COMPLETIONS := $(PREFIX)/share/bash-completion/completions
UNITS_DIR   ?= $(PREFIX)/lib/systemd/system
UNIT_FILES  := $(wildcard share/systemd/*.service share/systemd/*.socket share/systemd/*.timer)
FOLDERS     := $(filter-out machine.def man systemd debian logrotate,$(notdir $(wildcard share/*)))

install: all manual
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/share/man/man1 $(DESTDIR)$(PREFIX)/share/man/man7 \
	  $(DESTDIR)$(PREFIX)/share/man/man5 $(DESTDIR)$(COMPLETIONS) $(DESTDIR)$(UNITS_DIR)
	install -m 0755 $(BINARIES) $(DESTDIR)$(PREFIX)/bin
	rm -rf $(DESTDIR)$(SHARE)
	install -d $(DESTDIR)$(SHARE)
	cp -R $(FOLDERS:%=share/%) $(wildcard runbooks) $(DESTDIR)$(SHARE)
	cp -RL libexec $(DESTDIR)$(SHARE)/scripts
	@# Where a copy of a script looks for caxton when PATH has none, as under cron.
	find $(DESTDIR)$(SHARE)/scripts $(DESTDIR)$(SHARE)/runbooks -type f \
	  -exec sed -i 's,PATH=$$PATH:/usr/local/bin ,PATH=$$PATH:$(PREFIX)/bin ,' {} +
	chmod -R u+rwX,go+rX,go-w $(DESTDIR)$(SHARE)
	ln -sfn ../share/cx/scripts/caxton $(DESTDIR)$(PREFIX)/bin/caxton
	install -m 0644 $(filter %.1,$(PAGES)) $(DESTDIR)$(PREFIX)/share/man/man1
	install -m 0644 $(filter %.5,$(PAGES)) $(DESTDIR)$(PREFIX)/share/man/man5
	for name in $(CONF_LINKS); do ln -sfn caxton.conf.5 $(DESTDIR)$(PREFIX)/share/man/man5/$$name; done
	install -m 0644 $(filter %.7,$(PAGES)) $(DESTDIR)$(PREFIX)/share/man/man7
	install -m 0644 $(BUILD)/man/completions $(DESTDIR)$(COMPLETIONS)/caxton
	for name in $(TOOLS); do ln -sfn caxton $(DESTDIR)$(COMPLETIONS)/cx-$$name; done
	for unit in $(UNIT_FILES); do \
	  sed 's,@BIN@,$(PREFIX)/bin,; s,@SHARE@,$(SHARE),' $$unit >$(DESTDIR)$(UNITS_DIR)/$${unit##*/}; done
	for kind in sysusers tmpfiles; do \
	  install -D -m 0644 share/systemd/$$kind.conf $(DESTDIR)$(PREFIX)/lib/$$kind.d/cx.conf; done

uninstall:
	rm -rf $(DESTDIR)$(SHARE)
	rm -f $(TOOLS:%=$(DESTDIR)$(PREFIX)/bin/cx-%) $(DESTDIR)$(PREFIX)/bin/caxton \
	  $(TOOLS:%=$(DESTDIR)$(COMPLETIONS)/cx-%) $(DESTDIR)$(COMPLETIONS)/caxton \
	  $(patsubst $(BUILD)/man/%.1,$(DESTDIR)$(PREFIX)/share/man/man1/%.1,$(filter %.1,$(PAGES))) \
	  $(addprefix $(DESTDIR)$(PREFIX)/share/man/man5/,caxton.conf.5 $(CONF_LINKS)) \
	  $(patsubst $(BUILD)/man/%.7,$(DESTDIR)$(PREFIX)/share/man/man7/%.7,$(filter %.7,$(PAGES))) \
	  $(DESTDIR)$(PREFIX)/lib/sysusers.d/cx.conf $(DESTDIR)$(PREFIX)/lib/tmpfiles.d/cx.conf \
	  $(patsubst share/systemd/%,$(DESTDIR)$(UNITS_DIR)/%,$(UNIT_FILES))

# ---- package

# debhelper works in a folder that it calls the sources; it lies below BUILD and holds what it needs.
DEB      := $(BUILD)/deb/cx
# Those of a release say for which Debian they are: 0.2.0+deb12.
DEB_VERSION := $(VERSION)
DEB_DATE := $(shell git log -1 --format=%cD 2>/dev/null || date -R)
deb: all manual
	rm -rf $(DEB) && mkdir -p $(DEB)
	cp -R share/debian $(DEB)/debian
	cp share/logrotate/caxton $(DEB)/debian/cx.logrotate
	cp -R README.md CHANGELOG.md doc $(DEB)
	for file in changelog NEWS; do scripts/debian-notes $$file $(DEB_VERSION) "$(DEB_DATE)" >$(DEB)/debian/$$file || exit; done
	umask 022 && cd $(DEB) && CX_SOURCE=$(CURDIR) CX_VERSION=$(VERSION) CX_BUILD=$(BUILD) \
	  $(if $(CROSS),dpkg-architecture -a$(ARCHITECTURE) -c) debian/rules binary
	rm -f $(BUILD)/cx_*.deb
	mv $(BUILD)/deb/cx_$(DEB_VERSION)_*.deb $(BUILD)

release:
	@VERSION=$(VERSION) scripts/packages

clean:
	rm -rf build build-*
