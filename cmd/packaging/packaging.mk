# Other ways to distribute tallyfs:
#   make site             builds the manual as static pages with search, in build/site/
#   make static           builds build/static/tallyfs and tallyctl, for Linux 5.10 or later
#   make dist             packs those as an archive, an RPM and an image; ARCH=arm64 cross-builds

# $(call configured,MODE,FILE,DIRECTORY) installs a file of cmd/packaging/system/, with PREFIX
# filled in.
configured = sed 's|@PREFIX@|$(PREFIX)|' cmd/packaging/system/$2 | \
	install -D -m $1 /dev/stdin $(DESTDIR)$3/$2

install: all
	install -D -m 755 $(BUILD)/tallyfs $(DESTDIR)$(PREFIX)/bin/tallyfs
	install -D -m 755 $(BUILD)/tallyctl $(DESTDIR)$(PREFIX)/bin/tallyctl
	$(call configured,755,mount.tallyfs,$(SBINDIR))
	$(call configured,755,service,$(PREFIX)/libexec/tallyfs)
	$(call configured,644,tallyfs@.service,$(UNITDIR))
	$(call configured,644,tallyfs-copy@.service,$(UNITDIR))
	$(call configured,644,tallyfs-copy-repair@.service,$(UNITDIR))
	$(call configured,644,tallyfs-keeper@.service,$(UNITDIR))
	$(call configured,644,tallyfs-on-change@.service,$(UNITDIR))
	$(call configured,644,tallyfs-backup@.service,$(UNITDIR))
	$(call configured,644,tallyfs-backup@.timer,$(UNITDIR))
	[ ! -w $(DESTDIR)/etc/needrestart/conf.d ] || install -m 644 \
		cmd/packaging/debian/needrestart.conf $(DESTDIR)/etc/needrestart/conf.d/tallyfs.conf
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/doc/tallyfs CHANGELOG.md SECURITY.md
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/man/man1 docs/man/*.1
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/man/man8 docs/man/*.8
	set -e; for name in tallyfs tallyctl; do \
		install -D -m 644 cmd/packaging/completion/tallyfs.bash \
			$(DESTDIR)$(PREFIX)/share/bash-completion/completions/$$name; \
		install -D -m 644 cmd/packaging/completion/tallyfs.fish \
			$(DESTDIR)$(PREFIX)/share/fish/vendor_completions.d/$$name.fish; \
	done
	install -D -m 644 -t $(DESTDIR)$(ZSHDIR) cmd/packaging/completion/_*
	install -D -m 644 -t $(DESTDIR)$(PREFIX)/share/doc/tallyfs README.md
	find docs -type f -print0 | \
		xargs -0 -I {} install -D -m 644 {} $(DESTDIR)$(PREFIX)/share/doc/tallyfs/{}
	@[ -n "$(DESTDIR)" ] || command -v fusermount3 >/dev/null || \
		echo "install the package fuse3 too: remounts and the mounts of users need it"

# In a copy: dpkg-buildpackage cleans the tree that it builds in, and writes beside it. The copy
# lacks tests/, which shows that the programs build without it.
deb:
	@$(DEPS) deb
	@rm -rf $(BUILD)/deb $(BUILD)/tallyfs*.deb
	@mkdir -p $(BUILD)/deb/tallyfs
	@cp -R Makefile *.md $(LAYERS) docs cmd/packaging/debian $(BUILD)/deb/tallyfs
	cd $(BUILD)/deb/tallyfs && \
		env -u MAKEFLAGS -u BUILD CC="$(CC)" dpkg-buildpackage --build=binary --no-sign
	lintian --fail-on error,warning $(BUILD)/deb/*.changes
	@mv -v $(BUILD)/deb/*.deb $(BUILD)

# ARCH is amd64 or arm64. The build for another architecture than this machine's is in build/ARCH.
NATIVE_ARCH  = $(shell dpkg --print-architecture)
ARCH         = $(NATIVE_ARCH)
GNU_ARCH     = $(or $(GNU_ARCH_$(ARCH)),$(error ARCH must be amd64 or arm64, on Debian))
GNU_ARCH_amd64 := x86_64-linux-gnu
GNU_ARCH_arm64 := aarch64-linux-gnu
FOREIGN_ARCH = $(filter-out $(NATIVE_ARCH),$(ARCH))
STATIC_BUILD = $(BUILD)$(FOREIGN_ARCH:%=/%)
STATIC       = $(STATIC_BUILD)/static
# This folder keeps the libraries, which take minutes to build. Remove it to get Debian's fixes.
STATIC_DEPS ?= $(BUILD)/static-deps
STATIC_ROOT  = $(abspath $(STATIC_DEPS))/$(ARCH)/root
# To add a library, name it here, and its package in cmd/packaging/static/libraries.sh.
STATIC_LIBS  = fuse3 lmdb nanomsg sodium isal zstd smartcols mount blkid nghttp2 protobuf-c \
	jansson $(HTTP_PARSER) gnutls hogweed nettle gmp tasn1 crypt m
VERSION      = $(shell sed -n 's/^.define TALLYFS_VERSION "\(.*\)"/\1/p' store/config.h)

static:
	@ARCH=$(ARCH) GNU_ARCH=$(GNU_ARCH) $(DEPS) static
	@cmd/packaging/static/libraries.sh $(ARCH) $(STATIC_DEPS)/$(ARCH) $(HTTP_PARSER)
	@$(MAKE) --no-print-directory -j$$(nproc) BUILD=$(STATIC_BUILD) STATIC_DEPS=$(STATIC_DEPS) \
		$(if $(FOREIGN_ARCH),CC=$(GNU_ARCH)-gcc AR=$(GNU_ARCH)-ar) static-programs

static-programs: $(addprefix $(BUILD)/static/,tallyfs tallyctl LIBRARIES)
	@:

$(BUILD)/static/LIBRARIES: $(STATIC_ROOT)/../LIBRARIES
	@install -D -m 644 $< $@

# The static programs have the same objects as the dynamic ones. NAME.debug keeps the symbols.
# NAME.log has the warnings of glibc about NSS, which builtin_nss.c makes harmless.
$(BUILD)/static/tallyfs $(BUILD)/static/tallyctl: $(BUILD)/static/%: $(BUILD)/cmd/%/main.o \
	$(BUILD)/cmd/packaging/static/builtin_nss.o $(BUILD)/libcmd.a $(BUILD)/libtally.a \
	$(BUILD)/static/LIBRARIES
	@echo "  LD   $@"
	$(Q)$(CC) $(or $(LTO),-fno-lto) $(filter-out -pie,$(PROGRAM_LDFLAGS)) -static-pie \
		--sysroot=$(STATIC_ROOT) -B$(STATIC_ROOT)/usr/lib/$(GNU_ARCH) \
		-L$(STATIC_ROOT)/usr/lib/$(GNU_ARCH) -Wl,--gc-sections,--cref,-Map=$@.map \
		-o $@.debug $(filter %.o %.a,$^) $(STATIC_LIBS:%=-l%) -pthread >$@.log 2>&1 || \
		{ cat $@.log; exit 1; }
	$(Q)$(GNU_ARCH)-strip -o $@ $@.debug

dist: static
	@$(DEPS) dist
	@cmd/packaging/dist/pack.sh $(STATIC) $(VERSION) $(ARCH) $(BUILD)/dist

site:
	@$(DEPS) site
	@cmd/packaging/site/build.sh $(BUILD)

.PHONY: install deb static static-programs dist site
