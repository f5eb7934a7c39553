# Building the test programs:
#   make tests            builds them all, and runs none

# gold links a test in half the time. From Debian 13 on, it is optional.
TEST_LINKER := $(if $(shell command -v ld.gold),-fuse-ld=gold)
cluster_tests  = $(foreach name,$1,$(filter %/test_$(name),$(CLUSTER)))

TESTLIB_OBJ := $(call objects, \
	$(filter-out $(if $(STAND_INS),%/features.c),$(wildcard tests/lib/*.c)))
UNIT      := $(patsubst %.c,$(BUILD)/%,$(wildcard tests/unit/*/test_*.c))
# A cluster test program has a C file, a shell file, or both: see tests/lib/shell_tests.h.
programs_from = $(sort $(addprefix $(BUILD)/,$(basename $1)))
CLUSTER   := $(call programs_from,$(wildcard tests/cluster/*/test_*.c tests/cluster/*/test_*.sh))
SHELL_ONLY := $(filter-out $(call programs_from,$(wildcard tests/cluster/*/test_*.c)),$(CLUSTER))
KERNEL    := $(BUILD)/tests/kernel/test_kernel
FAULTS_PROGRAM := $(BUILD)/tests/faults/faults
POWER     := $(BUILD)/tests/power/test_power
# They take longest, so they start first.
SLOWEST   := $(POWER) $(KERNEL) \
	$(call cluster_tests,operations programs replication posix_nodes catchup kill members \
	faults recovery)
ALL_TESTS := $(SLOWEST) $(filter-out $(SLOWEST),$(CLUSTER) $(BUILD)/tests/sim/test_sim $(UNIT))
ALL_TESTS += $(if $(STAND_INS),$(BUILD)/tests/core/test_core)
# These tests repeat in rounds. `make check-all` runs a quarter of the rounds, `check-long` all.
SCALED    := $(or $(shell grep -lw scaled_count tests/cluster/*/*.c),$(error no test has rounds))
LONG      := $(SCALED:%.c=$(BUILD)/%) $(BUILD)/tests/cluster/fs/test_lock_doubt
SIM       := $(BUILD)/tests/sim/sim $(BUILD)/tests/sim/test_sim
SIM_OBJ   := $(patsubst %.c,$(BUILD)/%.o,$(filter-out tests/sim/sim.c tests/sim/test_sim.c, \
	$(wildcard tests/sim/*.c)) $(wildcard tests/lib/lincheck*.c) \
	tests/lib/only.c tests/lib/shorthand.c tests/lib/features.c)
# The simulator replaces or observes these functions: first the system's, then tallyfs's own.
SIM_WRAP  := malloc calloc realloc reallocarray free strdup strndup mkdtemp mkostemp \
	clock_gettime read write close poll eventfd getrandom \
	access rename open fsync unlink rmdir mkdir fstat stat statvfs fstatvfs fallocate \
	openat renameat unlinkat fopen flock opendir readdir closedir \
	pread pwrite ftruncate fdatasync link \
	$(addprefix pthread_,create join detach setname_np sigmask \
	mutex_init mutex_destroy mutex_lock mutex_trylock mutex_unlock \
	cond_init cond_destroy cond_wait cond_timedwait cond_signal cond_broadcast \
	rwlock_init rwlock_destroy rwlock_rdlock rwlock_wrlock rwlock_unlock) \
	wal_open wal_append wal_reset wal_inspect mvcc_rescue_position mvcc_rescue_unwritten_pages \
	mvcc_rescue_has_bad_pages page_walk_check_databases \
	raft_new raft_restore raft_ready raft_read raft_stored raft_status trim_point \
	mvcc_begin mvcc_end mvcc_put_meta mvcc_put_block mvcc_keep_block mvcc_stage_put \
	mvcc_replace leases_revoke apply_entry apply_share_leases apply_share_locks \
	backend_commit backend_rewrite committer_request host_port_resolve_next \
	mvcc_cut sweep_step pack_unpack mvcc_dump_open

# cmocka 2.0 deprecates assert_in_range, but cmocka 1.1 lacks its successors.
$(BUILD)/tests/%.o: private ALL_CFLAGS += -DCMOCKA_DISABLE_DEPRECATION_WARNINGS

# The cluster tests wait for daemons. Optimizing their own code would only slow the build.
$(CLUSTER:=.o): private OBJECT_OPT = -O0

TEST_LINKED := $(TESTLIB_OBJ) $(BUILD)/libcmd.a $(BUILD)/libtally.a
LINK_TEST = $(LINK) $(TEST_LINKER) $(SAN) $(LDFLAGS) -o $@ $(filter %.o,$^) $(filter %.a,$^) \
	$(LIBS) -ljansson -lcmocka
$(BUILD)/tests/%: $(BUILD)/tests/%.o $(TEST_LINKED)
	@echo "  LD   $@"
	$(Q)$(LINK_TEST)

$(SHELL_ONLY): $(BUILD)/tests/cluster/shell_main.o $(TEST_LINKED)
	@mkdir -p $(@D)
	@echo "  LD   $@"
	$(Q)$(LINK_TEST)

# $(call fixture,HEADER,OBJECTS) links these objects of tests/unit/fixtures into each unit test that
# includes the header. They are no library, because several fixtures define the same names.
fixture = $(patsubst %.c,$(BUILD)/%,$(shell grep -l 'fixtures/$1"' tests/unit/*/test_*.c)): \
	$(2:%=$(BUILD)/tests/unit/fixtures/%.o)
$(call fixture,lincheck_object.h,lincheck_object)
$(call fixture,apply_store.h,apply_store)
$(call fixture,compact.h,compact mvcc)
$(call fixture,history.h,history apply_store)
$(call fixture,mirror_store.h,mirror_store apply_store)
$(call fixture,mvcc.h,mvcc)
$(call fixture,page_size.h,page_size)
$(call fixture,raft_net.h,raft_net raft_net_view)
$(call fixture,raft_net_members.h,raft_net_members raft_net raft_net_view)
$(call fixture,wal.h,wal)
$(call fixture,wal_memory.h,wal_memory)

# The simulator links the production code with a simulated disk, LMDB and network. Their objects
# come first, so they replace the real ones.
$(SIM): $(BUILD)/tests/sim/%: $(BUILD)/tests/sim/%.o $(SIM_OBJ) $(BUILD)/libtally.a
	@echo "  LD   $@"
	$(Q)$(LINK) $(SAN) $(LDFLAGS) $(SIM_WRAP:%=-Wl,--wrap=%) -o $@ $^ \
		$(shell $(PKG_CONFIG) --libs libisal libsodium libzstd) -pthread -lcmocka

# The model of the kernel replaces each function that its sources name with WRAP.
KERNEL_SRC  := $(filter-out tests/kernel/test_%,$(wildcard tests/kernel/*.c))
KERNEL_WRAP  = $(shell sed -n 's/^WRAP.[^,]*, \([a-z_]*\),.*/-Wl,--wrap=\1/p' $(KERNEL_SRC))
$(KERNEL) $(call cluster_tests,kernel_requests): $(call objects,$(KERNEL_SRC))
$(KERNEL) $(call cluster_tests,kernel_requests): private LIBS += $(KERNEL_WRAP)

tests: all $(UNIT) $(CLUSTER) $(KERNEL) $(SIM) $(POWER)
	@:

# Loaded into the daemon, so nothing of the project's may be in it.
$(BUILD)/tests/power/record.so: tests/power/record.h
$(BUILD)/%.so: %.c $(BUILD)/flags
	@mkdir -p $(@D)
	@echo "  LD   $@"
	$(Q)$(CC) $(ALL_CFLAGS) -fPIC -shared -o $@ $<

$(POWER): $(patsubst %,$(BUILD)/tests/power/%.o,journal disk gate load mirror_load verify trial) \
	$(BUILD)/tests/power/record.so

$(call cluster_tests,leased clocks copy_in_doubt doctor faults status) $(FAULTS_PROGRAM): \
	| $(BUILD)/tests/cluster/wrong_clock.so
# With TEST_LAG_MS, every program that a test starts loads this, so it must need no sanitizer.
$(CLUSTER) $(POWER) $(FAULTS_PROGRAM): | $(BUILD)/tests/cluster/lag.so
$(BUILD)/tests/cluster/lag.so: private override SAN =
$(call cluster_tests,pair_random): \
	| $(BUILD)/tests/cluster/slow_disk.so $(BUILD)/tests/bench/compare/wire
$(call cluster_tests,ways_to_save full_disk hung_disk real_etc two_machines): \
	| $(BUILD)/tests/cluster/slow_disk.so
$(call cluster_tests,cache): | $(BUILD)/tests/cluster/no_notifications.so
$(call cluster_tests,slow_pages): | $(BUILD)/tests/cluster/stalled_invalidation.so
$(call cluster_tests,bind_mounts crash held_history lock_directory losses working_dir \
	writeback_moves): \
	| $(BUILD)/tests/cluster/breakpoints.so
$(call cluster_tests,late_entry): | $(BUILD)/tests/cluster/late_entry.so
$(call cluster_tests,discarded_attr): | $(BUILD)/tests/cluster/discarded_attr.so
$(call cluster_tests,lifecycle): | $(BUILD)/tests/cluster/aborted_read.so
$(call cluster_tests,mounting): | $(BUILD)/tests/cluster/failing_start.so
$(call cluster_tests,operations): | $(BUILD)/tests/cluster/poison.so
$(call cluster_tests,planted trees): | $(BUILD)/tests/cluster/exchange_after_stat.so

$(call cluster_tests,model model_twin): \
	$(call objects,$(filter-out tests/cluster/model/test_%,$(wildcard tests/cluster/model/*.c)))
$(call cluster_tests,recovery): \
	$(call objects,$(addprefix tests/cluster/recovery/,programs.c service.c))

$(filter $(foreach folder,cmd adopt doctor mirror,$(BUILD)/tests/unit/$(folder)/%),$(UNIT)): \
	private LIBS += $(shell $(PKG_CONFIG) --libs $(CTL_PKGS))

.PHONY: tests
