# Fuzzing:
#   make fuzz             runs each fuzz target for a minute: FUZZ_SECONDS=n

# `make fuzz` builds the targets of tests/fuzz with clang, and runs each for FUZZ_SECONDS (60).
# FUZZ_SAN names the sanitizers that the targets use besides the fuzzer.
FUZZ_SAN := -fsanitize=address,undefined
FUZZ     := $(patsubst %.c,$(BUILD)/%,$(wildcard tests/fuzz/fuzz_*.c))
FUZZ_LINKED := $(addprefix $(BUILD)/,tests/fuzz/fuzz.o tests/fuzz/feed_store.o \
	tests/fuzz/etcd_node.o tests/lib/intern.o tests/lib/shorthand.o libfuzzed.a)
# The targets reach little of fs/ and cmd/, so the rest is not compiled for them.
$(BUILD)/libfuzzed.a: $(filter-out $(BUILD)/fs/% $(BUILD)/ext/keep_mount/%,$(LIB_OBJ)) \
	$(call objects,fs/inode/path.c $(wildcard cmd/lib/*.c))

fuzz:
	@$(DEPS) fuzz
	@$(MAKE) $(SUBMAKE_FLAGS) CC=clang BUILD=build-fuzz OPT=-O1 \
		SAN="$(FUZZ_SAN) -fno-sanitize-recover=undefined -fsanitize=fuzzer-no-link \
		-fno-omit-frame-pointer -w" \
		$(FUZZ:$(BUILD)/%=build-fuzz/%) build-fuzz/tests/fuzz/seeds
	@tests/fuzz/run.sh build-fuzz

$(BUILD)/tests/fuzz/fuzz_%: $(BUILD)/tests/fuzz/fuzz_%.o $(FUZZ_LINKED)
	@echo "  LD   $@"
	$(Q)$(LINK) $(FUZZ_SAN) -fsanitize=fuzzer -Wl,--wrap=crc32c -o $@ $^ $(LIBS)

# The readers of fuzz_typed are tallyctl's, and need its other objects and libraries.
$(BUILD)/tests/fuzz/fuzz_typed: $(BUILD)/libcmd.a $(BUILD)/libtally.a
$(BUILD)/tests/fuzz/fuzz_typed: private LIBS += $(shell $(PKG_CONFIG) --libs $(CTL_PKGS))

$(BUILD)/tests/fuzz/seeds: $(BUILD)/tests/fuzz/seeds.o $(FUZZ_LINKED)
	@echo "  LD   $@"
	$(Q)$(LINK) $(SAN) -Wl,--wrap=crc32c -o $@ $^ $(LIBS)

.PHONY: fuzz
