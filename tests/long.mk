# Longer checks:
#   make check-long       runs more rounds, simulated clusters and power cuts
#   make check-upgrade    builds the previous release, and tests the upgrade from it
#   make check-model      checks the models of our Raft rules with Spin
#   make mutants          plants bugs that the tests must notice: MUTANTS="name name"
#   make stress           runs stress-ng, fio and dbench: STRESS_SECONDS=n STRESS_ONLY="name name"
#   make faults           injects real faults on three hosts under load
#   make soak             looks for leaks under load and faults: SOAK_MINUTES=120

# These programs have tests that need the previous release, and skip them without it.
UPGRADE_TESTS = $(call test_names,$(call programs_from, \
	$(shell grep -lE '_up_previous|previous_version|_PREVIOUS' tests/cluster/*/test_*)))
check-upgrade: previous
	@test -x $(BUILD)/previous/tallyfs
	@$(MAKE) --no-print-directory check-all TESTS="$(UPGRADE_TESTS)"

check-long: deps previous
	@$(MAKE) --no-print-directory -j$$(nproc) tests
	@TEST_TIMEOUT=$${TEST_TIMEOUT:-3600} SIM_SEEDS=$${SIM_SEEDS:-1000} \
		MODEL_CALLS=$${MODEL_CALLS:-1000000} \
		LOCK_OUTAGE_SECONDS=$${LOCK_OUTAGE_SECONDS:-60} \
		SQLITE_MOVES=$${SQLITE_MOVES:-100} FAULT_PASSES=$${FAULT_PASSES:-5} \
		KERNEL_SEEDS=$${KERNEL_SEEDS:-1000} PAIR_OUTAGES=$${PAIR_OUTAGES:-34} \
		tests/scripts/run.sh $(KERNEL) $(BUILD)/tests/sim/test_sim $(POWER) $(LONG)

# The programs of the last release, for the rolling upgrade. Without that commit, its test skips.
# The benchmark's baseline is the same commit, compiled with the CFLAGS of this build.
PREVIOUS_COMMIT := ca33f173
PREVIOUS_SOURCE = $(@D)/source
previous: $(BUILD)/previous/tallyfs
$(BUILD)/previous/tallyfs: private PREVIOUS_CFLAGS = -O1
$(BUILD)/baseline/tallyfs: private PREVIOUS_CFLAGS = $(CFLAGS)
# $(call if_outdated,FOLDER) forces a build if that folder has the programs of another commit.
if_outdated = $(if $(filter $(PREVIOUS_COMMIT),$(file <$(BUILD)/$1/commit)),,commit-changed)
.PHONY: commit-changed
$(BUILD)/previous/tallyfs: $(call if_outdated,previous)
$(BUILD)/baseline/tallyfs: $(call if_outdated,baseline)
$(BUILD)/previous/tallyfs $(BUILD)/baseline/tallyfs: | deps
	@if git cat-file -e $(PREVIOUS_COMMIT) 2>/dev/null; then \
		echo "  MAKE $(@D)" && rm -rf $(@D) && mkdir -p $(PREVIOUS_SOURCE) && \
		git archive $(PREVIOUS_COMMIT) | tar -x -C $(PREVIOUS_SOURCE) && \
		$(MAKE) -s -j$$(nproc) -C $(PREVIOUS_SOURCE) \
			BUILD=out CFLAGS="$(PREVIOUS_CFLAGS) -w" SAN= all && \
		mv $(PREVIOUS_SOURCE)/out/tallyctl $(PREVIOUS_SOURCE)/out/tallyfs $(@D) && \
		rm -r $(PREVIOUS_SOURCE) && echo $(PREVIOUS_COMMIT) >$(@D)/commit; \
	else \
		echo "this checkout lacks commit $(PREVIOUS_COMMIT):" \
			"what needs the last release cannot run"; \
	fi

check-model:
	@$(DEPS) model
	@tests/spec/run.sh

# Plants one bug at a time, which the test that it names must detect: see tests/mutants/README.md.
mutants:
	@$(DEPS)
	@BUILD="$(BUILD)" $(SHORTENED) tests/mutants/run.sh $(MUTANTS)

# Injects FAULTS=n (30) random faults on three hosts under 2,000 writes a second. SEED=n sets the
# seed. KIND=words selects the faults whose names contain these words.
# LEASED=n hosts (2) have consistency=leased.
faults: deps
	@$(MAKE) --no-print-directory -j$$(nproc) all $(FAULTS_PROGRAM)
	@$(FAULTS_PROGRAM)

# stress-ng's file-system stressors, fio across mounts, dbench.
stress:
	@$(DEPS) stress
	@$(MAKE) --no-print-directory -j$$(nproc) all
	@BUILD="$(BUILD)" tests/stress/run.sh

soak: deps
	@$(MAKE) --no-print-directory -j$$(nproc) all
	@work=$$(mktemp -d); trap 'rmdir $$work' EXIT; \
		python3 -B tests/system/soak.py $$work --build $(BUILD)

.PHONY: check-upgrade check-long previous check-model mutants faults stress soak
