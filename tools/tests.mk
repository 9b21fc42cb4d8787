# The three tiers of tests, which CONTRIBUTING.md describes. A test's directory selects its tier and its area, so this
# file names no test. TestEveryTestIsInOneTier reads these recipes with "make --dry-run".

# $(call trees,PARENT,EXCEPT) is a package pattern for each directory in PARENT, which is empty or ends in a slash.
trees = $(patsubst %/,./%/...,$(filter-out $(2:%=$(1)%/),$(wildcard $(1)*/)))
# $(call suites,TIER) lists the directories with tests below integration/TIER, as TIER/AREA or TIER/AREA/SUITE.
suites = $(sort $(patsubst integration/%/,%,$(dir $(wildcard integration/$(1)/*/*_test.go integration/$(1)/*/*/*_test.go))))

PRODUCT := $(call trees,,bin dist docs integration tools)
# The tools, the tests' own libraries, and the scripts of the command line.
SUPPORT := ./tools/... $(call trees,integration/,smoke scenarios stories nightly rules)
OTHER_MODULES := $(filter-out . integration/%,$(MODULES))
SCENARIOS := $(call suites,scenarios)
STORIES := $(call suites,stories)
NIGHTLY := $(call suites,nightly)
# The only suite of integration/nightly that runs in process.
SCHEDULES := nightly/faults/schedules
AREAS := $(sort $(foreach suite,$(SCENARIOS) $(STORIES) $(NIGHTLY),$(word 2,$(subst /, ,$(suite)))))

# The product's packages with a test that declares a prerequisite, and may therefore be skipped under -short.
WITH_NEEDS = $$(go list -test -f '{{.Dir}} {{.Deps}}' $(PRODUCT) | awk '/integration\/needs/ { print $$1 }' | sort -u)

# If TEST_RESULTS names a directory, each run of "go test" leaves its events there, as JSON.
ifdef TEST_RESULTS
RUN_TESTS := $(CURDIR)/tools/test-recorded
else
RUN_TESTS := go test
endif
# Only the command line can change these, so that a variable of the environment cannot deselect tests.
AREA :=
RUN :=
TEST_FLAGS :=
TIMEOUT := 90m
# In the first two tiers, a hung package fails early, with the stacks of its goroutines. "check" runs scenarios and rules
# at a low priority.
unit smoke: TIMEOUT := 5m
check-timed: TIMEOUT := 15m
scenarios rules: TIMEOUT := 60m

# $(call go_test,FLAGS) starts a test command. The user's flags come last, so that they override the others.
go_test = $(RUN_TESTS) -vet=off -timeout $(TIMEOUT) $(1) $(if $(value RUN),-run '$(value RUN)') $(TEST_FLAGS)
package_test = $(call go_test,$(QUICK_TEST) $(1))
# Go's test cache cannot detect a change of the kernel, of a program or of a directory tree.
UNCACHED = $(call package_test,-count=1)
# A scenario on the fake clock gains little from a second thread, so each package gets one.
IN_PROCESS = $(call package_test,-cpu 1)
# One package and three tests at a time: real nodes share one host, and a starved node looks like a failed one.
ON_REAL_NODES = $(call go_test,-ldflags '-s -w' -count=1 -p 1 -parallel 3)

# $(call in_other_modules,COMMAND) runs a test command for all packages of OTHER_MODULES.
define in_other_modules
$(foreach module,$(OTHER_MODULES),
	cd $(module) && $(1) ./...)
endef

.PHONY: test-programs
test-programs: setup-tests build $(PACKERS)

# --- make test -------------------------------------------------------------------------------------------------------

.PHONY: test unit smoke
test: smoke unit ## Run the package tests, and the main job on real nodes.

unit: ## Run only the package tests. They need no root.
	$(call package_test,-short) $(PRODUCT)

smoke: setup $(CORE)
	$(ON_REAL_NODES) ./integration/smoke

# --- CI --------------------------------------------------------------------------------------------------------------

# Real nodes mostly wait, so the checks that do not depend on real time use the idle CPU time.
.PHONY: check check-timed check-untimed scenarios rules
check: test-programs ## Run what CI adds to "test": lint, scenarios and the main stories.
	@$(MAKE) --no-print-directory --jobs 2 check-timed check-untimed

check-timed:
	$(ON_REAL_NODES) $(STORIES:%=./integration/%)
	$(ON_REAL_NODES) $(SUPPORT)
	$(UNCACHED) $(WITH_NEEDS)
	$(call in_other_modules,$(UNCACHED))

# Each target has its own run of make, so that they run one after another.
check-untimed:
	@for target in scenarios lint compat; do nice -n 19 $(MAKE) --no-print-directory $$target; done

scenarios:
	$(IN_PROCESS) $(SCENARIOS:%=./integration/%)

rules:
	$(UNCACHED) ./integration/rules

# --- make nightly ----------------------------------------------------------------------------------------------------

# Each package of integration/nightly is a part. The other parts run the tests of the first two tiers in other ways.
LARGE_AREAS := data rollouts
REPEATS := long $(foreach way,race arm64,$(way) $(way)-scenarios $(LARGE_AREAS:%=$(way)-%)) fuzz releases
ALL_PARTS := $(NIGHTLY:nightly/%=%) $(REPEATS)
PARTS := $(ALL_PARTS)

# With CI=true, a missing prerequisite fails a test instead of skipping it.
.PHONY: nightly nightly-parts
nightly: export MUSTER_SCHEDULES ?= 1000
nightly: ## Run all other tests, or some PARTS. Takes hours.
	$(if $(PARTS),,$(error PARTS is empty; the parts are: $(ALL_PARTS)))
	$(foreach part,$(filter-out $(ALL_PARTS),$(PARTS)),$(error there is no part "$(part)"; the parts are: $(ALL_PARTS)))
	@CI=true $(MAKE) --no-print-directory --jobs 1 --keep-going $(PARTS:%=nightly/%)

nightly-parts:
	@printf '%s\n' $(ALL_PARTS)

# The packages that the race detector and the emulator repeat. The scenarios of each large area are another part.
WITHOUT_CLUSTER := $(PRODUCT) ./tools/... ./integration/load
ON_FAKE_CLOCK := $(call trees,integration/scenarios/,$(LARGE_AREAS)) ./integration/scripts ./integration/cluster ./integration/$(SCHEDULES)

.PHONY: $(REPEATS:%=nightly/%)
nightly/long: test-programs
	MUSTER_LONG=1 $(UNCACHED) $(WITH_NEEDS)

# The race detector does not depend on parallel execution. With several threads, it crashes when two timers of a fake
# clock fire at once: https://go.dev/issue/78156.
WITH_RACE = env $(QUICK_RACE_ENV) CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 MUSTER_TEST_SEED=$${MUSTER_TEST_SEED:-$$RANDOM} MUSTER_SCHEDULES= \
	$(call package_test,-race $(QUICK_RACE) -count=1 -cpu 1 -shuffle=on)

nightly/race: test-programs
	$(WITH_RACE) $(WITHOUT_CLUSTER)
	$(call in_other_modules,$(WITH_RACE))

nightly/race-scenarios: test-programs
	$(WITH_RACE) $(ON_FAKE_CLOCK)

$(LARGE_AREAS:%=nightly/race-%): nightly/race-%: test-programs
	$(WITH_RACE) ./integration/scenarios/$*/...

# Debian 12's qemu-user has no openat2. Debian 13's is static, so it runs on any host. Tests that start their own binary
# again also need qemu-aarch64 to be registered with binfmt_misc.
QEMU_USER := .cache/debian13-qemu
ON_ARM64 = env GOARCH=arm64 MUSTER_EMULATED=1 MUSTER_SCHEDULES= \
	$(call package_test,-short -exec $(CURDIR)/$(QEMU_USER)/usr/bin/qemu-aarch64)

nightly/arm64: $(QEMU_USER) setup-arm64
	$(ON_ARM64) $(WITHOUT_CLUSTER)
	$(call in_other_modules,$(ON_ARM64))

nightly/arm64-scenarios: $(QEMU_USER) setup-arm64
	$(ON_ARM64) $(ON_FAKE_CLOCK)

$(LARGE_AREAS:%=nightly/arm64-%): nightly/arm64-%: $(QEMU_USER) setup-arm64
	$(ON_ARM64) ./integration/scenarios/$*/...

FUZZTIME ?= 10s
nightly/fuzz:
	tools/fuzz $(FUZZTIME)

nightly/releases:
	@$(MAKE) --no-print-directory compat COMPARE=all

# --- Areas -----------------------------------------------------------------------------------------------------------

.PHONY: e2e test-vm
e2e: ## Run all tiers of one AREA, such as rollouts. RUN selects tests.
	$(if $(filter $(AREA),$(AREAS)),,$(error set AREA to one of: $(AREAS)))
	@$(MAKE) --no-print-directory --jobs 1 --keep-going \
		$(filter $(foreach tier,scenarios stories nightly,$(tier)/$(AREA) $(tier)/$(AREA)/%),$(SCENARIOS) $(STORIES) $(NIGHTLY))

test-vm: ## Test the .deb in emulated Debian guests, with systemd and cgroup v2.
	@$(MAKE) --no-print-directory nightly PARTS='$(DEBIAN12_PARTS)'

# Each directory is also a target, such as "make scenarios/rollouts".
.PHONY: $(SCENARIOS) $(STORIES) $(NIGHTLY)
$(SCENARIOS):
	$(IN_PROCESS) ./integration/$@

$(SCHEDULES):
	$(UNCACHED) -v ./integration/$@

$(STORIES) $(filter-out $(SCHEDULES),$(NIGHTLY)): test-programs
	$(ON_REAL_NODES) -v ./integration/$@

# --- Prerequisites of single parts -----------------------------------------------------------------------------------

DEBIAN12_PARTS := platforms/debian12 platforms/ssh platforms/apt platforms/resources

nightly/docker: $(TOOLS)/testcontainers setup-terraform
nightly/findings/morning: setup-mail
nightly/kubernetes: $(TOOLS)/controller
nightly/install $(filter nightly/platforms/%,$(NIGHTLY)): $(TOOLS)/nfpm
$(DEBIAN12_PARTS:%=nightly/%): guest-debian12
nightly/platforms/debian13 nightly/platforms/rented: guest-debian13
nightly/platforms/arm64: guest-arm64 programs-arm64
nightly/install: .cache/runc.deb
nightly/platforms/windows: client-windows-amd64 .cache/wine $(TOOLS)/ssh.exe

.PHONY: $(TOOLS)/ssh.exe $(TOOLS)/controller $(TOOLS)/testcontainers setup-mail setup-terraform setup-arm64 guest-debian12 guest-debian13 guest-arm64
$(TOOLS)/controller:
	go build -C $(CONTROLLER) -ldflags '-s -w' -o $(abspath $@)/controller

$(TOOLS)/testcontainers:
	go test -C $(TESTCONTAINERS) -c -vet=off -ldflags '-s -w' -o $(abspath $@)

setup-mail: setup-tests
	@tools/setup-clients --mail

setup-terraform: setup-tests
	@tools/setup-clients --terraform

# This registers qemu-aarch64 with the host's binfmt_misc.
setup-arm64:
	@tools/setup --vm-arm64
	@arch-test arm64 >/dev/null || update-binfmts --enable qemu-aarch64

guest-debian12:
	@tools/setup --vm
	@tools/setup-vm bookworm amd64 ufw firewalld sudo apt
	@tools/unpack-debian13 .cache/debian13-crun crun libc6 libyajl2

guest-debian13:
	@tools/setup --vm
	@tools/setup-vm trixie amd64 docker.io needrestart iptables-persistent

guest-arm64: setup-arm64
	@tools/setup-vm trixie arm64 busybox-static

$(QEMU_USER):
	@tools/unpack-debian13 $@ qemu-user

# The package is not installed here, so that the test servers start without a runc.
.cache/runc.deb:
	mkdir -p $@.part
	cd $@.part && apt-get -qq -o APT::Sandbox::User=root download runc
	mv $@.part/runc_*.deb $@
	rmdir $@.part

$(TOOLS)/ssh.exe:
	GOOS=windows GOARCH=amd64 go build -ldflags '-s -w' -o $@ ./integration/internal/laptop/ssh

# Debian 12's Wine cannot run Go programs, because it has no bcryptprimitives.dll.
.cache/wine:
	@tools/setup --wine
	rm -rf $@.part
	mmdebstrap --quiet --variant=essential --dpkgopt=force-unsafe-io --format=directory --aptopt='APT::Sandbox::User "root"' \
		--include=wine,wine64 trixie $@.part
	mv $@.part $@
