# Benchmarks:
#   make bench            measures speed; bench-peers compares with others

BENCH     := $(addprefix $(BUILD)/tests/bench/,bench emptyfs load_main mirrors/followers \
	compare/wire)
BENCH_OBJ := $(filter-out $(BENCH:=.o),$(call objects,$(wildcard tests/bench/*.c)))

$(addprefix $(BUILD)/tests/bench/,bench load_main peers/etcd_load peers/mount_load): $(BENCH_OBJ)

# BENCH_ONLY="name name" runs only these parts. tests/bench/run.sh tells where they are listed.
bench: deps $(if $(BENCH_BASELINE),,$(BUILD)/baseline/tallyfs)
	@$(MAKE) --no-print-directory -j$$(nproc) all $(BENCH) \
		$(BUILD)/tests/bench/compare/slow_sync.so \
		$(BUILD)/tests/bench/peers/etcd_load $(BUILD)/tests/bench/peers/mount_load
	@BUILD="$(BUILD)" tests/bench/run.sh $(BENCH_ONLY)

# Side by side with Debian's etcd, GlusterFS and MooseFS, and with BASE=COMMIT of tallyfs.
# It needs root. PARTS=files runs only the part that redraws the README's chart, docs/speed.svg.
bench-peers:
	@$(DEPS) peers
	@$(MAKE) --no-print-directory -j$$(nproc) all $(BUILD)/tests/bench/compare/wire \
		$(BUILD)/tests/bench/peers/etcd_load $(BUILD)/tests/bench/peers/mount_load
	@BUILD="$(BUILD)" tests/bench/peers/run.sh

.PHONY: bench bench-peers
