# Settings that only shorten builds and test runs.

# Compiler, linker, linters and race detector spend much of their time collecting garbage. Real nodes keep the default.
$(BIN)/muster $(RUNTIME) $(BIN)/restic $(TOOLS)/nfpm $(TOOLS)/testcontainers $(TOOLS)/controller helpers clients: export GOGC ?= 400
proto-check compat lint unit scenarios scenarios/% nightly/fuzz nightly/race nightly/race-% nightly/arm64 nightly/arm64-% nightly/faults/schedules: export GOGC ?= 400
# With that setting alone, golangci-lint would use 14 GB.
lint: export GOMEMLIMIT ?= 10GiB

# A tool takes longer to compile than to run, and compiling without inlining is a quarter faster.
QUICK_BUILD := -gcflags='github.com/...=-dwarf=false -l' -ldflags '-s -w'

# Hundreds of test binaries are linked. The linker is a quarter faster if it collects garbage only above 1 GiB. The
# setting also applies to the compiler, but not to the tests. One extra job uses the CPU while a test waits.
QUICK_TOOLS := -toolexec 'env GOGC=off GOMEMLIMIT=1GiB'
QUICK_TEST := -ldflags '-s -w' $(QUICK_TOOLS) -p $$(($$(nproc) + 1))

# The race detector also enables pointer checks, which only muster's own code needs. Cryptographic primitives share no
# memory, and instrumenting their arithmetic would make every TLS handshake several times slower. The tests take longer
# to compile than to run, so most code is compiled without inlining.
QUICK_RACE := -gcflags='all=-dwarf=false -d=checkptr=0' -gcflags='github.com/...=-dwarf=false -d=checkptr=0 -l' \
	-gcflags='github.com/muster/muster/...=-dwarf=false -l' -gcflags='crypto/internal/...=-dwarf=false -race=false'
# A package without instrumentation would call allocators that do not notify the detector, which then reports a race with
# the memory's previous owner.
QUICK_RACE_ENV := GOEXPERIMENT=nosizespecializedmalloc
