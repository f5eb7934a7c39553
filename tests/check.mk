# Everyday checks, with warnings as errors (WERROR= turns that off):
#   make check T=WORD     runs only the test programs with WORD in their name, out of all;
#                         T=unit/ and T=cluster/ select one kind
#   make check TESTS=...  runs exactly these, each as cluster/fs/test_saves or as PROGRAM:TEST;
#                         OPTIMIZED=1 uses the optimized programs
#   make check-all        runs all tests, on the optimized programs; it takes T= and TESTS= too,
#                         and ALL_ROUNDS=1 does not shorten the random tests
#   make check-core       builds both programs without ext/, and runs the quick tests of the core
#   make list-short       prints the tests that .ci/run runs
#   make deps             installs the Debian packages that the tests need
#   make test             runs the unit tests, the simulator and the kernel's model, without root
#   make coverage         runs `make test`, and prints the share of each folder's lines that ran
#   make compile_commands.json   tells editors how each file is compiled
#   make lint, format     check and fix the style
#   make tidy             runs clang-tidy on the C files that are newer than version 0.9.0
#   make check-syntax     checks that all tests compile, without building them
#   make asan, tsan       run the tests under sanitizers; they take T= and TESTS=
#   make sim              runs the simulator: SEED=n [TRACE=1] replays,
#                         RUNS=n [FROM=s] [JOBS=j] [MIRRORS=1] walks seeds

CHECK_BUILD := $(if $(OPTIMIZED),$(BUILD),$(QUICK_BUILD))
quick          = $(patsubst $(BUILD)/%,$(QUICK_BUILD)/%,$1)

deps:
	@$(DEPS)

# Installs nothing and needs no root.
ROOTLESS_TESTS = $(call quick,$(KERNEL) $(BUILD)/tests/sim/test_sim $(UNIT))
test:
	@$(DEPS) --check unit
	@$(MAKE) $(SUBMAKE_FLAGS) $(QUICK_FLAGS) $(ROOTLESS_TESTS)
	@tests/scripts/run.sh $(ROOTLESS_TESTS)

COVERAGE_BUILD := $(BUILD)-coverage
coverage:
	@[ ! -d $(COVERAGE_BUILD) ] || find $(COVERAGE_BUILD) -name '*.gcda' -delete
	@$(MAKE) --no-print-directory QUICK_BUILD=$(COVERAGE_BUILD) CC=gcc \
		SAN="--coverage -fprofile-update=atomic" test; \
		status=$$?; tests/scripts/coverage.sh $(COVERAGE_BUILD) && exit $$status

# The lists below name a test program by its path below tests/, as in cluster/fs/test_saves.
# PROGRAM:TEST stands for one test of that program.
program_of  = $(firstword $(subst :, ,$1))
programs_of = $(foreach entry,$1,$(call program_of,$(entry)))
test_names  = $(1:$(BUILD)/tests/%=%)
# tests/quick.list says what `make check` runs, and why.
listed      = $(shell sed -n 's/^$1 \+\([^ ]*\).*/\1/p' tests/quick.list)
QUICK_TESTS = $(call listed,+) $(filter-out $(call listed,-),$(call test_names,$(UNIT)))
# The tests of adopt, publish, init, join, leave and backup that involve no chance, longest first.
TALLYCTL_TESTS = $(addprefix cluster/adopt/test_,copy_generated copy_crash copy_rollback \
	copy_service copy_in_doubt copy_disk copy_rights copy_edits copy_revert copy_publish \
	adopt) cluster/setup/test_setup_loopback
# .ci/run runs these tests. They include the test that each mutant names, unless its whole program
# runs anyway. test_manuals guards the documents, but needs shells that `make check` lacks.
SHORT_BASE  = $(call test_names,$(POWER)) $(TALLYCTL_TESTS) \
	$(filter-out $(TALLYCTL_TESTS:=:%),$(call listed,+)) cluster/daemon/test_manuals \
	$(call test_names,$(UNIT))
KILLERS     = $(sort $(shell sed -n 's/^kill //p' tests/mutants/*.mutants))
SHORT_TESTS = $(SHORT_BASE) $(filter-out $(SHORT_BASE) $(SHORT_BASE:=:%),$(KILLERS))

list-short:
	@printf '%s\n' $(SHORT_TESTS:%='%')

# T is a part of a program's name. With a slash, it is a part of the program's path below tests/.
named    = $(if $(findstring /,$T),$(1:$(BUILD)/%=%),$(notdir $1))
matching = $(strip $(foreach p,$(ALL_TESTS),$(if $(findstring $T,$(call named,$p)),$p)))
no_match = $(error no test program has "$T" in its name: find tests -name 'test_*' lists them)
# $(call chosen,DEFAULT) returns the tests that TESTS or T select, or else DEFAULT.
chosen   = $(or $(TESTS),$(if $T,$(call test_names,$(or $(matching),$(no_match))),$1))
CHOSEN   = $(call chosen,$(call test_names,$(ALL_TESTS)))
check check-programs: private CHOSEN = $(call chosen,$(QUICK_TESTS))
CHOSEN_PROGRAMS = $(foreach name,$(call programs_of,$(CHOSEN)), \
	$(or $(filter $(BUILD)/tests/$(name),$(ALL_TESTS)), \
	$(error tests/$(name) is not a test program)))
# Only the cluster tests and the power cuts start tallyfs and tallyctl.
mounting = $(filter $(CLUSTER) $(POWER),$(CHOSEN_PROGRAMS))
# Cluster tests that are not in tests/quick.list may need editors, shells and servers.
needs_all_tools = $(filter-out $(QUICK_TESTS) $(QUICK_TESTS:=:%),$(filter cluster/%,$(CHOSEN)))
# $(call goals_in,DIRECTORY) and $(call chosen_in,DIRECTORY) say what to build and to run there.
goals_in  = $(if $(mounting),all) $(CHOSEN_PROGRAMS:$(BUILD)/%=$1/%)
chosen_in = $(CHOSEN:%='$1/tests/%')
# `make check-long` runs the full number of rounds and power cuts.
SHORTENED = $(if $(ALL_ROUNDS),,TEST_SCALE=4 POWER_CUTS=60)
RUN_TESTS = $(SHORTENED) tests/scripts/run.sh
# Without -s, make would name each program that is up to date.
SUBMAKE_FLAGS = $(if $V,,-s) --no-print-directory -j$$(nproc)

check: check-programs
	@$(RUN_TESTS) $(call chosen_in,$(CHECK_BUILD))

# .ci/run builds with the targets *-programs before it runs any test.
check-programs:
	@$(DEPS) $(if $(mounting),$(if $(needs_all_tools),tests,check),unit)
	@$(MAKE) $(SUBMAKE_FLAGS) $(if $(OPTIMIZED),,$(QUICK_FLAGS)) $(call goals_in,$(CHECK_BUILD))

# These are the quick tests of `make check` that use no feature.
CORE_TESTS = $(shell sed -n 's/^\([a-z][^ ]*\).*/\1/p' tests/core/tests.list)
CORE_FLAGS = --no-print-directory QUICK_BUILD=$(BUILD)-core TESTS="$(CORE_TESTS)" \
	STAND_INS="$(filter-out tests/core/test_%,$(wildcard tests/core/*.c))"
check-core:
	@$(MAKE) $(CORE_FLAGS) check
core-programs:
	@$(MAKE) $(CORE_FLAGS) check-programs

check-all:
	@$(DEPS) $(if $(mounting),tests,unit)
	@$(MAKE) $(SUBMAKE_FLAGS) $(call goals_in,$(BUILD))
	@$(RUN_TESTS) $(call chosen_in,$(BUILD))

# The sanitizers run all tests but those below, or what T or TESTS select. The simulator has its own
# heap and threads, and the power cuts replace system calls in the daemon.
# Warnings are off (-w), because instrumented code raises false ones.
SANITIZED = $(call test_names,$(filter-out $(POWER) $(SIM),$(ALL_TESTS)))
asan asan-programs: private CHOSEN = $(call chosen,$(SANITIZED))
# The thread sanitizer also skips the long tests of code without threads, and test_catchup, which
# moves much data through code that test_transfer and test_snapshot cover.
UNTHREADED = kernel raft_random lincheck_random membership wal_power replica index lock links \
	manuals draft catchup
tsan: private CHOSEN = $(call chosen,$(filter-out $(addprefix %/test_,$(UNTHREADED)),$(SANITIZED)))

asan: asan-programs
	@tests/scripts/sanitize.sh address $(call chosen_in,build-asan)

asan-programs:
	@$(DEPS) $(if $(mounting),tests,unit)
	@$(MAKE) $(SUBMAKE_FLAGS) BUILD=build-asan OPT=-O1 \
		SAN="-fsanitize=address,undefined -fno-sanitize-recover=undefined \
		-fno-omit-frame-pointer -w" $(call goals_in,build-asan)

tsan:
	@$(DEPS) $(if $(mounting),tests,unit)
	@$(MAKE) $(SUBMAKE_FLAGS) BUILD=build-tsan OPT=-O1 SAN="-fsanitize=thread -w" \
		$(call goals_in,build-tsan)
	@tests/scripts/sanitize.sh thread $(call chosen_in,build-tsan)

lint:
	@$(DEPS) lint
	@tests/scripts/lint.sh

tidy: $(ETCD_PB).h $(BUILD)/topics.inc $(RECIPE_INC)
	@$(DEPS) tidy
	@tests/tidy/run.sh $(filter-out $(ZERO_INIT),$(ALL_CFLAGS)) -I$(BUILD) \
		$(if $(filter llhttp,$(HTTP_PARSER)),-DHAVE_LLHTTP)

# .ci/run builds only some of the tests, and the unit tests without warnings. This finds the errors
# and most of the warnings in all tests, in a fraction of the time that building them takes.
check-syntax: $(ETCD_PB).h
	@find tests -name '*.c' | xargs -n 20 -P $$(nproc) $(CC) $(ALL_CFLAGS) -I$(BUILD) \
		-DCMOCKA_DISABLE_DEPRECATION_WARNINGS -fsyntax-only

format:
	@find $(LAYERS) tests -name '*.[ch]' -exec clang-format -i {} +

sim: $(BUILD)/tests/sim/sim
	@$(BUILD)/tests/sim/sim

# The commands are those of a dry run. Editors also need the generated headers.
compile_commands.json: $(ETCD_PB).h $(BUILD)/topics.inc $(RECIPE_INC)
	@echo "  GEN  $@"
	@$(MAKE) -nB LTO= $(call objects,$(sort $(shell find $(LAYERS) tests -name '*.c'))) | \
		sed 's/[\\"]/\\&/g' | awk -v top='$(CURDIR)' 'BEGIN { printf "[" } / -MP -c / { \
		printf "%s\n{\"directory\": \"%s\", \"file\": \"%s\", \"command\": \"%s\"}", \
			n++ ? "," : "", top, $$NF, $$0 } END { print "\n]"; exit !n }' >$@

.PHONY: deps test coverage list-short check check-programs check-core core-programs check-all \
	asan asan-programs tsan lint tidy check-syntax format sim compile_commands.json
