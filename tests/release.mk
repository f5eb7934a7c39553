# Before each release:
#   make check-platforms  builds and mounts on fresh Debian systems: PLATFORMS="trixie arm64"
#   make check-kernels    boots Debian's kernels in qemu: KERNELS="5.10 boot"; takes T=WORD
#   make check-deb        follows the manual with the package, on fresh systems: SCRIPTS="pair year"
#   make check-static     runs the cluster tests on the static programs; takes T=WORD
#   make check-dist       tries the archive, the RPM and the image, on fresh systems
#   make check-etcd       runs Patroni, two Python libraries and etcd's tests; compares with etcd
#   make check-examples   runs the examples for podman, compose, Kubernetes and Ansible
#   make check-recipes    tries the recipes on real daemons: SUITES=trixie RECIPES="nginx ssh"

# Real clients of etcd's API. The namespaces give fixed ports, and end every server with the test.
# The shell stays as their first process, because Patroni waits until a stopped PostgreSQL is
# reaped.
check-etcd:
	@$(DEPS) etcd
	@$(MAKE) --no-print-directory -j$$(nproc) all $(call cluster_tests,etcd_data etcd_snapshot)
	@unshare --net --pid --mount-proc --kill-child sh -c \
		'/usr/bin/python3 -B tests/system/etcd_clients.py $(BUILD)/tallyfs; exit $$?'
	@work=$$(mktemp -d); trap 'rmdir $$work' EXIT; /usr/bin/python3 -B \
		tests/system/etcd_move_patroni.py $$work $(BUILD) build-etcd/usr/bin
	@ETCD_REQUESTS=$${ETCD_REQUESTS:-100000} $(call cluster_tests,etcd_snapshot)
	@ETCD_REQUESTS=$${ETCD_REQUESTS:-100000} TEST_ONLY='random_*' \
		$(call cluster_tests,etcd_data)
	@[ -n "$(ETCD_NEWEST)" ] || tests/scripts/newest-etcd.sh build-etcd-newest
	@unshare --net --pid --mount-proc --kill-child sh -c 'ip link set lo up; \
		python3 -B tests/system/etcd_rights.py $(BUILD)/tallyfs \
		$(or $(ETCD_NEWEST),build-etcd-newest/usr/bin/etcd) \
		$${ETCD_REQUESTS:-30000}; exit $$?'
	@python3 -B tests/system/etcd_move_in_random.py $(BUILD) build-etcd/usr/bin/etcd \
		$(OTHER_ETCD)
	@tests/system/etcd_suite/run.sh $(BUILD)/tallyfs

# The examples for containers and Ansible. IMAGE= names another archive than that of `make dist`.
# EXAMPLES=ansible needs no image.
OWN_IMAGE = $(BUILD)/dist/tallyfs-$(VERSION)-$(NATIVE_ARCH).oci.tar
check-examples:
	@$(DEPS) examples
	@$(MAKE) --no-print-directory -j$$(nproc) all
	@$(if $(IMAGE)$(if $(filter-out ansible,$(EXAMPLES)),,$(EXAMPLES)),:, \
		$(MAKE) --no-print-directory dist)
	@python3 -B tests/system/deployments.py $(BUILD) $(or $(IMAGE),$(OWN_IMAGE)) $(EXAMPLES)

check-static: private CHOSEN = \
	$(filter cluster/%,$(call chosen,$(call test_names,$(ALL_TESTS))))
check-static: static
	@$(DEPS)
	@$(MAKE) $(SUBMAKE_FLAGS) $(CHOSEN_PROGRAMS)
	@TALLYFS=$(abspath $(STATIC))/tallyfs TALLYCTL=$(abspath $(STATIC))/tallyctl \
		$(RUN_TESTS) $(call chosen_in,$(BUILD))

check-dist: dist
	@$(DEPS) check_dist
	@tests/dist/run.sh $(STATIC) $(BUILD)/dist $(VERSION) $(ARCH) $(DIST_ONLY)

# The last release's package is built by its own makefile, if this checkout has that commit.
PREVIOUS_DEB = $(BUILD)/previous-$(PREVIOUS_COMMIT).deb
$(PREVIOUS_DEB): | deb
	@if git cat-file -e $(PREVIOUS_COMMIT) 2>/dev/null; then \
		rm -rf $@.source && mkdir -p $@.source && \
		git archive $(PREVIOUS_COMMIT) | tar -x -C $@.source && \
		env -u WERROR $(MAKE) -C $@.source BUILD=out deb && \
		mv $@.source/out/tallyfs_*.deb $@ && rm -r $@.source; \
	else \
		echo "this checkout lacks commit $(PREVIOUS_COMMIT), the last release"; \
	fi

check-deb: deb $(PREVIOUS_DEB)
	@$(DEPS) systems
	@tests/system/check-deb.sh $(BUILD)/tallyfs_*.deb $(PREVIOUS_DEB) $(SCRIPTS)

check-recipes:
	@$(DEPS) systems
	@$(MAKE) --no-print-directory -j$$(nproc) all
	@tests/system/check-recipes.sh $(BUILD) $(RECIPES) $T

check-platforms:
	@$(DEPS) systems
	@tests/platforms/run.sh $(PLATFORMS)

# The longest parts start first.
KERNELS ?= 6.12 6.1 5.10 boot
VM_TESTS = $(sort $(shell awk '/^[a-z]/ { print "$(BUILD)/tests/" $$1 }' tests/vm/tests.list))
check-kernels: $(if $(filter boot,$(KERNELS)),deb)
	@$(DEPS) kernels
	@$(MAKE) $(if $V,,-s) --no-print-directory -j$$(nproc) all $(VM_TESTS)
	@BUILD="$(BUILD)" T="$T" tests/vm/run.sh $(KERNELS)

.PHONY: check-etcd check-examples check-static check-dist \
	check-deb check-recipes check-platforms check-kernels
