# muster: build, check, test and install. `make` alone lists the targets.
#
# Every target builds its own prerequisites, so any of them works in a fresh clone on a host with Go and root.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

# The build uses git only for the version string, so a source tarball builds too, even inside another repository.
# Binaries, linters and tests use the same flags, so each module compiles a package once. DWARF tables are omitted because
# the linker would drop them.
export GOFLAGS := -buildvcs=false -trimpath -gcflags=all=-dwarf=false
export CGO_ENABLED := 0
VERSION := $(shell tools/release/version)
PREFIX ?= /usr/local
DESTDIR ?=
UNITDIR ?= /etc/systemd/system

# The output directory. A release has one for each architecture.
BIN := bin
TOOLS := bin/tools
RUNTIME := $(BIN)/containerd $(BIN)/containerd-shim-runc-v2 $(BIN)/runc $(BIN)/muster-init
# The programs of a cluster that needs no helper program.
CORE := $(BIN)/muster $(RUNTIME)
# The helper programs. The client runs CLIENT_HELPERS and muster-kube, and the daemon runs the others.
HELPERS := $(patsubst cmd/helpers/%,$(BIN)/%,$(wildcard cmd/helpers/muster-*)) $(BIN)/muster-kube $(BIN)/restic
CLIENT_HELPERS := ./muster-container ./muster-compose
# The tools that tools/release/pack runs.
PACKERS := $(TOOLS)/manual $(TOOLS)/sbom

# The modules that are formatted, linted and tested. Those in tools/ only pin versions.
MODULES := . cmd/helpers cmd/runtime gateway/kube integration/nodes/stories/testdata/testcontainers integration/nodes/stories/testdata/controller
# $(call in_each_module,COMMAND) stops at the first failure.
in_each_module = for module in $(MODULES); do (cd $$module; $(1)); done

include tools/tuning.mk

.PHONY: help
help: ## List the targets.
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## /{printf "  %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# --- Build -----------------------------------------------------------------------------------------------------------

.PHONY: build
build: $(CORE) helpers $(BIN)/restic ## Build muster, its helper programs and the container runtime it manages into bin/.

# Go's build cache decides whether the binary is up to date, so the recipe always runs.
.PHONY: $(BIN)/muster
$(BIN)/muster:
	go build -ldflags '-s -w -X main.version=$(VERSION)' -o $@ ./cmd/muster

# PID 1 of the containers that use --init. It runs in each of them, so it is a small separate binary.
.PHONY: $(BIN)/muster-init
$(BIN)/muster-init:
	go build -ldflags '-s -w' -o $@ ./cmd/muster-init

# Compose reads its version from a variable that only the linker can set.
COMPOSE := github.com/docker/compose/v5
HELPER_LDFLAGS = -s -w -X $(COMPOSE)/internal.Version=$(shell awk '$$1 == "$(COMPOSE)" { print $$2 }' cmd/helpers/go.mod)

.PHONY: helpers
helpers: ## Build only the helper programs for containers, builds and Compose.
	go build -C cmd/helpers -ldflags '$(HELPER_LDFLAGS)' -o $(abspath $(BIN))/ ./muster-...
	go build -C gateway/kube -ldflags '-s -w' -o $(abspath $(BIN))/ ./muster-kube

# restic's own releases have the same tag, and also "selfupdate", which would let the program replace itself.
$(BIN)/restic: tools/restic/go.mod tools/restic/go.sum
	go build -C tools/restic -tags disable_grpc_modules -ldflags '-s -w' -o $(abspath $@) github.com/restic/restic/cmd/restic
	@touch $@

RUNTIME_MODULE := cmd/runtime/go.mod cmd/runtime/go.sum
# A tag that changes the standard library, such as netgo, would compile the libraries that muster also uses again.
CONTAINERD_TAGS := no_rdt urfave_cli_no_docs static_build

$(BIN)/containerd: $(RUNTIME_MODULE) cmd/runtime/containerd/main.go
	cd cmd/runtime && go build -tags '$(CONTAINERD_TAGS)' -ldflags '-s -w' -o $(CURDIR)/$@ ./containerd
	@touch $@

$(BIN)/containerd-shim-runc-v2: $(RUNTIME_MODULE)
	cd cmd/runtime && go build -tags '$(CONTAINERD_TAGS) no_grpc' -ldflags '-s -w' \
		-o $(CURDIR)/$@ github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2
	@touch $@

# Static, so that it starts quickly and runs where libseccomp is not installed. Its build id would depend on
# where the C libraries are.
$(BIN)/runc: $(RUNTIME_MODULE) tools/with-libseccomp | setup-build
	rm -f $@
	cd cmd/runtime && CGO_ENABLED=1 ../../tools/with-libseccomp go build -tags 'seccomp runc_nocriu urfave_cli_no_docs osusergo netgo' \
		-ldflags '-s -w -buildid= -linkmode external -extldflags -static' \
		-o $(CURDIR)/$@ github.com/opencontainers/runc
	@touch $@

.PHONY: setup-build
setup-build:
	@tools/setup --build

.PHONY: setup
setup: setup-build ## Install the system packages that building, "test" and the demo need.
	@tools/setup

.PHONY: setup-tests
setup-tests: setup ## Install the additional packages that "check" needs.
	@tools/setup --tests
	@tools/setup-clients

.PHONY: setup-bench
setup-bench: setup-tests ## Also fetch Caddy, which the benchmarks compare muster with.
	@tools/setup-clients --bench

.PHONY: setup-vm
setup-vm: ## Install QEMU, and build the Debian guest of "test-vm" into .cache.
	@tools/setup --vm
	@tools/setup-vm bookworm amd64 ufw firewalld sudo apt
	@tools/unpack-debian13 .cache/debian13-crun crun libc6 libyajl2

.PHONY: clean
clean: ## Remove everything that was built.
	rm -rf bin dist .cache coverage.out

# --- Source ----------------------------------------------------------------------------------------------------------

# Tools are built once, from the versions that tools/lint/go.mod pins. The optional second argument is a script that
# tries to download the tool instead.
define tool
$(TOOLS)/$(notdir $(1)): tools/lint/go.mod tools/lint/go.sum
	$(if $(2),$(2) $$@ || )go build -C tools/lint $(QUICK_BUILD) -o $(CURDIR)/$$@ $(1)
	@touch $$@
endef
$(eval $(call tool,github.com/bufbuild/buf/cmd/buf,tools/lint/download-buf))
$(eval $(call tool,github.com/golangci/golangci-lint/v2/cmd/golangci-lint))
$(eval $(call tool,golang.org/x/tools/cmd/deadcode))
$(eval $(call tool,mvdan.cc/gofumpt))

# actionlint is not in tools/lint/go.mod, so that it is built with exactly the libraries that it was released with.
ACTIONLINT_VERSION := v1.7.12
ACTIONLINT := $(TOOLS)/actionlint-$(ACTIONLINT_VERSION)/actionlint
$(ACTIONLINT):
	GOBIN=$(abspath $(@D)) go install github.com/rhysd/actionlint/cmd/actionlint@$(ACTIONLINT_VERSION)

GOTESTSUM_VERSION := v1.13.0
$(TOOLS)/gotestsum:
	GOBIN=$(abspath $(@D)) go install -ldflags '-s -w' gotest.tools/gotestsum@$(GOTESTSUM_VERSION)

.PHONY: proto
proto: $(TOOLS)/buf $(TOOLS)/gofumpt ## Generate the Go code of proto/.
	cd proto && $(CURDIR)/$(TOOLS)/buf format -w && $(CURDIR)/$(TOOLS)/buf generate
	find proto -name '*.pb.go' -exec $(TOOLS)/gofumpt -w {} +

.PHONY: docs
docs: ## Regenerate the lists in docs/reference from the code.
	go test ./cli ./cli/internal/findings ./convert/compose ./gateway/docker ./integration ./integration/scripts -update \
		-run '^Test((Findings|Limits|Metrics|DaemonOptions)Page|Parity|ReferenceDocMatchesKeyTable|EveryOperationHasARoute)$$'
	go test -C gateway/kube ./internal/translate/verdict -update -run '^TestReferencePageHasTheTable$$'

.PHONY: proto-check
proto-check: $(TOOLS)/buf $(TOOLS)/gofumpt ## Check that proto/ is formatted, passes buf lint and matches the generated code.
	tools/proto-check $(TOOLS)/buf $(TOOLS)/gofumpt

.PHONY: compat
compat: $(TOOLS)/buf $(TOOLS)/compat $(TOOLS)/forward ## Check that everything the releases offered is still there. Needs the git history.
	$(TOOLS)/forward -check $(RELEASE_SOURCES)
	tools/compat/check $(TOOLS)/buf $(TOOLS)/compat

RELEASE_SOURCES = $$(awk '/^[0-9a-f]/ && $$2 > 0 { print $$1 }' RELEASES | xargs -n 1 tools/release/released source)

.PHONY: forward
forward: $(TOOLS)/forward ## Generate the forwarders for the moves in tools/forward/moves. Needs the git history.
	$(TOOLS)/forward $(RELEASE_SOURCES)

.PHONY: fmt
fmt: $(TOOLS)/golangci-lint ## Format the Go code.
	$(call in_each_module,$(CURDIR)/$(TOOLS)/golangci-lint fmt ./...)

# go vet is one of the linters; the test targets do not run it again. Examples that need a cluster have no caller.
.PHONY: lint
lint: $(TOOLS)/golangci-lint $(TOOLS)/deadcode $(ACTIONLINT) ## Check the Go code (vet, linters, format, dead code) and the workflows.
	$(ACTIONLINT) .github/workflows/*.yml
	$(call in_each_module,$(CURDIR)/$(TOOLS)/golangci-lint run --allow-parallel-runners ./...)
	$(call in_each_module,$(CURDIR)/$(TOOLS)/deadcode -test ./... | (! grep -v 'func: Example'))

.PHONY: figures
figures: ## Print the sizes of files, functions, types and packages, and the share of tests.
	@go run ./tools/figures

# --- Test ------------------------------------------------------------------------------------------------------------

# A test's name and package determine which target runs it; see "Test classes" in CONTRIBUTING.md.
PACKAGES := $(CURDIR)/tools/test-packages
IN_PROCESS := ./integration ./integration/dashboard ./integration/faults
WITHOUT_IN_PROCESS := sed $(patsubst .%,-e '\|%$$|d',$(IN_PROCESS))

# If TEST_RESULTS names a directory, each run of "go test" leaves its events there, as JSON.
ifdef TEST_RESULTS
RUN_TESTS := $(CURDIR)/tools/test-recorded
else
RUN_TESTS := go test
endif
GO_TEST := $(RUN_TESTS) -vet=off $(QUICK_TEST)

# The real nodes mostly wait, so the unit tests are compiled meanwhile. CI sets TEST_SHARDS to 1.
TEST_SHARDS ?= 8
.PHONY: test
test: setup $(CORE) ## Run the main scenarios on real nodes, the unit tests, and an eighth of the in-process scenarios. Needs root.
	@$(MAKE) --no-print-directory --jobs 2 main-scenarios unit-compile
	@$(MAKE) --no-print-directory unit SHARDS=$(TEST_SHARDS)

.PHONY: slowest-tests
slowest-tests: $(TOOLS)/gotestsum ## List the 25 slowest tests of the runs that TEST_RESULTS recorded.
	@cat $(TEST_RESULTS)/*.json | $(TOOLS)/gotestsum tool slowest --num 25

.PHONY: check check-inputs check-untimed check-timed
check: check-inputs check-untimed check-timed ## Run the static checks, the race detector, the other scenarios, a short soak and the Debian guest. Needs root.

# The programs that both halves of "check" use. Once they exist, the halves can run at the same time.
check-inputs: setup-tests build $(PACKERS)
	awk '/^[0-9a-f]/ { print $$1 }' RELEASES | xargs -n 1 tools/release/released binary

# These checks do not depend on real time, so they pass however little CPU they get.
check-untimed: SHARDS := 8
check-untimed: race-compile race-cluster bulk-cluster proto-check compat lint

check-timed: unit-scenarios short-soak test-vm-short other-scenarios race-packages bulk-packages

# Under -short, a test that needs anything from the host skips itself. "go test -short -v" prints the reasons.
# CI sets UNIT_CLASS to portable, because host-packages runs all tests of the other packages.
UNIT_CLASS ?= unit
# The scenarios of the in-process cluster can be limited to one of SHARDS shards.
SHARDS ?= 1
UNIT_SKIP := TestBulk|TestSeeded
UNIT_TEST = $(GO_TEST) -short -timeout 30m -skip '^($(UNIT_SKIP))'

.PHONY: unit unit-compile unit-packages unit-scenarios unit-scenarios-0 unit-scenarios-1
unit: unit-compile ## Run the unit tests that need only Go: no root, no system packages, no container runtime.
	@$(MAKE) --no-print-directory --jobs 3 unit-scenarios-0 unit-scenarios-1 unit-packages

# This fills Go's build cache, so that concurrent runs of "go test" do not compile the same packages.
unit-compile:
	$(call in_each_module,$(PACKAGES) $(UNIT_CLASS) | xargs -r nice -n 19 go list -test -export $(QUICK_TOOLS) >/dev/null)

unit-packages:
	$(call in_each_module,$(PACKAGES) $(UNIT_CLASS) | $(WITHOUT_IN_PROCESS) | xargs -r $(UNIT_TEST) $(UNIT_FLAGS))

# A scenario on the fake clock gains little from a second thread, so the two halves run in processes of one thread each.
unit-scenarios:
	@$(MAKE) --no-print-directory --jobs 2 unit-scenarios-0 unit-scenarios-1

unit-scenarios-0: UNIT_SKIP := $(UNIT_SKIP)|Test[^A-N]
unit-scenarios-1: UNIT_SKIP := $(UNIT_SKIP)|Test[A-N]|Example|Fuzz
unit-scenarios-0 unit-scenarios-1:
	@echo "go test $(IN_PROCESS), half of one of $(SHARDS) shards"
	@tests=$$(tools/test-shard $(SHARDS) $(IN_PROCESS)); \
		$(UNIT_TEST) -p 1 -cpu 1 -run "$$tests" $(UNIT_FLAGS) $(IN_PROCESS)

# Go's test cache cannot detect a change of the kernel or of a program.
.PHONY: host-packages
host-packages: setup-tests $(RUNTIME) $(BIN)/restic ## Run the packages whose tests need root, the kernel or containerd, without -short. Needs root.
	$(call in_each_module,$(PACKAGES) host | xargs -r $(GO_TEST) -count=1 -timeout 20m -skip '^Test(Bulk|Seeded)')

# Debian 12's qemu-user has no openat2. Debian 13's is static, so it runs on any host.
QEMU_USER := .cache/debian13-qemu
$(QEMU_USER):
	@tools/unpack-debian13 $@ qemu-user

# qemu-user passes only some socket options to the kernel. These tests need TCP_INFO and IP_MTU, and those of
# ingress/proxy need SO_ATTACH_REUSEPORT_CBPF.
NOT_EMULATED := UnacknowledgedWriteIsNotDelivered|RouteToAddressBehindNATIsIgnored
# These tests run install.sh, which selects the host's architecture instead of the emulated one.
NOT_EMULATED := $(NOT_EMULATED)|PackedInstallationInstalls|FailedInstallationKeeps|ZstdTarballInstalls
# Tests that start their own binary again also need qemu-aarch64 to be registered with binfmt_misc.
ON_ARM64 := env GOARCH=arm64 $(GO_TEST) -exec $(CURDIR)/$(QEMU_USER)/usr/bin/qemu-aarch64 -short -timeout 2h \
	-skip '^Test(Bulk|Seeded|$(NOT_EMULATED))'
# Under emulation, ./integration alone takes about an hour, so it runs in shards of its own.
ARM64_SHARDS := unit-arm64-0 unit-arm64-1
ARM64_PARTS := unit-arm64-packages $(ARM64_SHARDS)

.PHONY: unit-arm64 $(ARM64_PARTS)
unit-arm64: $(ARM64_PARTS) ## Run the unit tests for arm64 under qemu-user.

unit-arm64-packages: $(QEMU_USER)
	$(call in_each_module,$(PACKAGES) unit | sed -E '\%/(integration|ingress/proxy)$$%d' | xargs -r $(ON_ARM64))

$(ARM64_SHARDS): unit-arm64-%: $(QEMU_USER)
	tests=$$(SHARD=$* tools/test-shard $(words $(ARM64_SHARDS)) ./integration); $(ON_ARM64) -run "$$tests" ./integration

# The race detector does not depend on parallel execution. With several threads, it crashes when two timers of a fake
# clock fire at once: https://go.dev/issue/78156.
WITH_RACE := env CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 MUSTER_TEST_SEED=$${MUSTER_TEST_SEED:-$$RANDOM} \
	$(GO_TEST) -race $(QUICK_RACE) -cpu 1 -shuffle=on -timeout 80m -skip '^TestBulk'

.PHONY: race race-cluster race-packages race-compile
race: race-cluster race-packages ## Run the unit tests of concurrent code with the race detector, in random order.

# "make unit" runs all scenarios of the in-process cluster, so CI and "make check" repeat only one of SHARDS shards.
race-cluster:
	tests=$$(tools/test-shard $(SHARDS) $(IN_PROCESS)); $(WITH_RACE) -run "$$tests" $(IN_PROCESS)

# This includes the tests of single packages against the kernel or containerd.
race-packages: setup-tests $(RUNTIME) $(BIN)/restic
	$(call in_each_module,$(PACKAGES) race | xargs -r $(WITH_RACE))

# This fills Go's build cache for race-packages, without linking or running a test.
race-compile:
	$(call in_each_module,$(PACKAGES) race | CGO_ENABLED=1 xargs -r go list -race $(QUICK_RACE) -test -export >/dev/null)

BULK_TEST := $(GO_TEST) -count=1 -run '^Test(Bulk|Seeded)'

.PHONY: bulk bulk-cluster bulk-packages
bulk: bulk-cluster bulk-packages ## Run the largest and the seeded unit tests without the race detector.

# The timeout leaves room for a low priority.
bulk-cluster:
	$(BULK_TEST) -timeout 80m $(IN_PROCESS)

bulk-packages: setup-tests $(RUNTIME)
	$(call in_each_module,$(PACKAGES) bulk | $(WITHOUT_IN_PROCESS) | xargs -r $(BULK_TEST) -timeout 20m)

# One package and three scenarios at a time: real nodes share one host, and a starved node looks like a failed one.
ON_REAL_NODES := $(RUN_TESTS) -vet=off -ldflags '-s -w' -count=1 -p 1 -parallel 3 -timeout 60m
STORIES := ./integration/nodes/stories

.PHONY: root-test
root-test: main-scenarios other-scenarios short-soak ## Run all tests on real nodes. Needs root.

.PHONY: main-scenarios other-scenarios short-soak short-fence
main-scenarios: setup $(CORE)
	$(ON_REAL_NODES) -run '^TestSmoke' $(STORIES)

other-scenarios: setup-tests build $(PACKERS) $(TOOLS)/testcontainers $(TOOLS)/controller
	$(PACKAGES) scenarios | xargs $(ON_REAL_NODES) -skip '^TestSmoke'

# A client-go program for pods. It is a module of its own, so that muster does not depend on the library.
.PHONY: $(TOOLS)/controller
$(TOOLS)/controller:
	go build -C integration/nodes/stories/testdata/controller -ldflags '-s -w' -o $(abspath $@)/controller

# A module of its own, so that muster does not depend on testcontainers-go.
.PHONY: $(TOOLS)/testcontainers
$(TOOLS)/testcontainers:
	go test -C integration/nodes/stories/testdata/testcontainers -c -vet=off -ldflags '-s -w' -o $(abspath $@)

short-soak: setup-tests build
	$(ON_REAL_NODES) ./integration/nodes/soak

# CI has time for only this part of short-soak.
short-fence: setup-tests build
	$(ON_REAL_NODES) -run '^TestShortFence$$' ./integration/nodes/soak

IN_GUEST := go test -vet=off -count=1 -timeout 90m -v ./integration/nodes/vm

VM_PARTS := test-vm-host test-vm-ssh test-vm-apt test-vm-resources

.PHONY: test-vm test-vm-short $(VM_PARTS)
test-vm: $(VM_PARTS) ## Install the .deb in an emulated Debian guest, and test it with systemd, ufw, firewalld and a second node. Needs root.

test-vm-host test-vm-ssh test-vm-resources: export MUSTER_LONG := 1
test-vm-short $(VM_PARTS): setup-vm build $(PACKERS) $(TOOLS)/nfpm

test-vm-short: ## Run the part of "test-vm" that needs only the guest and ufw.
test-vm-short test-vm-host:
	$(IN_GUEST) -run '^TestDebianHost$$'

test-vm-ssh:
	$(IN_GUEST) -run TestDebianHostOverSSH

test-vm-apt: ## Run the part of "test-vm" that installs and upgrades from a signed repository.
	@tools/setup --sign
	$(IN_GUEST) -run TestDebianRepository

test-vm-resources:
	$(IN_GUEST) -run TestDebianResources

.PHONY: test-debian13 test-arm64 test-wine
test-debian13: setup-tests build $(PACKERS) $(TOOLS)/nfpm ## Run the main job in a Debian 13 guest that also runs Docker. Needs root.
	@tools/setup --vm
	@tools/setup-vm trixie amd64 docker.io needrestart
	$(IN_GUEST) -run TestDebian13Host

test-arm64: build programs-arm64 $(PACKERS) $(TOOLS)/nfpm ## Run the main job in an arm64 guest. Registers qemu-aarch64 with binfmt_misc. Needs root.
	@tools/setup --vm-arm64
	@arch-test arm64 >/dev/null || update-binfmts --enable qemu-aarch64
	@tools/setup-vm trixie arm64 busybox-static
	$(IN_GUEST) -run TestARM64Host

test-wine: setup build client-windows-amd64 .cache/wine ## Run the Windows client under Wine against a real node. Needs root.
	$(IN_GUEST) -run TestWindowsClient

# Debian 12's Wine cannot run Go programs, because it has no bcryptprimitives.dll.
.cache/wine:
	@tools/setup --wine
	rm -rf $@.part
	mmdebstrap --quiet --variant=essential --dpkgopt=force-unsafe-io --format=directory --aptopt='APT::Sandbox::User "root"' \
		--include=wine,wine64 trixie $@.part
	mv $@.part $@

# "make test" runs the short form, with fewer requests.
.PHONY: zero
zero: setup build ## Send REQUESTS (200000) requests, and 2.5 times as many with keep-alive, during each planned action. Takes 90 minutes on two cores.
	MUSTER_REQUESTS=$(or $(REQUESTS),200000) go test -count=1 -timeout 3h -v -run 'Test(SmokePlannedActions|Routes)DropNothing' $(STORIES)

# "make check" runs six minutes of it. MUSTER_SEED repeats the choices of a run, and MUSTER_HARM limits them to the
# named actions.
.PHONY: soak
soak: setup-tests build ## Inject random faults into five real nodes for DURATION (1h), and check the invariants after each.
	MUSTER_SOAK=$(or $(DURATION),1h) go test -count=1 -timeout 48h -v -run TestSoak ./integration/nodes/soak

# "make check" runs six of the thirty pairs.
.PHONY: handover
handover: setup-tests build ## Hand a database's volume from each interface to each other one, while clients commit rows.
	MUSTER_LONG=1 $(ON_REAL_NODES) -v -run TestHandover ./integration/nodes/soak

# "make check" takes three snapshots.
.PHONY: snapshots
snapshots: setup-tests build ## Recover Postgres, MariaDB and SQLite from 20 snapshots each, on ext4 and on XFS.
	MUSTER_LONG=1 $(ON_REAL_NODES) -v -run '^TestDatabaseSnapshots$$' $(STORIES)

.PHONY: production
production: setup-tests build ## Follow the production guide on real nodes, through the loss of all servers.
	MUSTER_LONG=1 $(ON_REAL_NODES) -v -run '^TestProduction$$' $(STORIES)

.PHONY: terraform
terraform: setup-tests build ## Apply, update and destroy the Terraform configuration of the integrations guide with OpenTofu.
	@tools/setup-clients --terraform
	MUSTER_LONG=1 $(ON_REAL_NODES) -v -run '^TestTerraform$$' $(STORIES)

.PHONY: no-false-findings
no-false-findings: setup build ## Check that a healthy cluster under load has no finding for 30 minutes.
	MUSTER_LONG=1 $(ON_REAL_NODES) -v -run TestNoFalseFindings $(STORIES)

.PHONY: quiet-night
quiet-night: setup build ## Check that reboots, upgrades and deploys send no error, for DURATION (default 30m).
	MUSTER_NIGHT=$(or $(DURATION),30m) $(ON_REAL_NODES) -timeout 48h -v -run TestQuietNight $(STORIES)

.PHONY: topologies
topologies: setup-tests build ## Run clusters behind NAT, over narrow and slow paths, and on IPv6, in network namespaces.
	MUSTER_LONG=1 $(ON_REAL_NODES) -v -run TestTopology $(STORIES)

# "make check" runs two of the breakages.
.PHONY: breakages
breakages: setup-tests build ## Break real clusters in many ways, and check each view, notification and remedy.
	MUSTER_LONG=1 $(ON_REAL_NODES) -parallel 4 -v -run '^TestBreakages$$' $(STORIES)

# "make check" deploys a third of the kinds, each through one interface.
.PHONY: bad-releases
bad-releases: setup-tests build ## Deploy each kind of bad release through service update, a stack, Docker's CLI and kubectl.
	MUSTER_LONG=1 $(ON_REAL_NODES) -parallel 6 -v -run '^TestBadReleases$$' $(STORIES)

# "make check" runs the workloads that are marked as short.
.PHONY: healthy-workloads
healthy-workloads: setup-tests build ## Run each healthy workload beside a twin without guards. MUSTER_WORKLOADS selects names by a regular expression.
	MUSTER_LONG=1 $(ON_REAL_NODES) -v ./integration/nodes/twins

.PHONY: quiet-workloads
quiet-workloads: setup-tests build ## Check that healthy workloads and planned work send no error. MUSTER_QUIET sets the duration.
	MUSTER_LONG=1 MUSTER_QUIET=$(or $(MUSTER_QUIET),15m) $(ON_REAL_NODES) -v -run '^TestQuietWorkloads$$' ./integration/nodes/twins

# "make check" runs the cases that are marked as short.
.PHONY: kube-diff
kube-diff: setup-tests build ## Run the same manifests and actions on muster and on a real Kubernetes node, and compare the results.
	MUSTER_LONG=1 $(ON_REAL_NODES) -v ./integration/nodes/kubediff

.PHONY: docker-diff
docker-diff: setup-tests build ## Send the same Engine API requests to muster and to a real dockerd, and compare the responses.
	MUSTER_LONG=1 $(ON_REAL_NODES) -v ./integration/nodes/dockerdiff

# integration/FAULTS.md describes the schedules. The unit tests and "make bulk" include a share of them.
.PHONY: fault-schedules
fault-schedules: ## Run SCHEDULES (1000) random schedules of each kind in process, from SEED (random), COUNT (1) times.
	MUSTER_TEST_SEED=$(SEED) MUSTER_SCHEDULES=$(or $(SCHEDULES),1000) \
		$(GO_TEST) -count=$(or $(COUNT),1) -timeout 12h -v ./integration/faults

# Each part is a target of its own, and is meant to take less than an hour on two cores. With CI=true, a missing
# prerequisite fails a test instead of skipping it.
LONG_SCENARIOS := long-scenarios-0 long-scenarios-1 long-scenarios-2 long-scenarios-3
LONG_PARTS := race-cluster race-packages fault-schedules long-packages $(LONG_SCENARIOS) no-false-findings quiet-night \
	quiet-workloads healthy-workloads kube-diff docker-diff handover long-failovers long-soak $(VM_PARTS) test-debian13 test-arm64 test-wine \
	terraform $(ARM64_PARTS) fuzz

.PHONY: long-tests long-packages long-failovers long-soak $(LONG_SCENARIOS)
long-tests: ## Run the tests that CI omits, even if a part fails. PARTS selects parts. Needs root, and takes hours.
	CI=true $(MAKE) --keep-going $(or $(PARTS),$(LONG_PARTS))

long-packages long-failovers long-soak $(LONG_SCENARIOS): export MUSTER_LONG := 1
long-packages: setup-tests build
	$(GO_TEST) -count=1 -timeout 60m ./internal/volume/restic ./integration

FAILOVER_TESTS := Fence|FenceDuringAnUpgrade|LeaseWithoutManagers|PlannedMoves
long-failovers: setup-tests build
	$(ON_REAL_NODES) -v -run '^Test($(FAILOVER_TESTS))$$' ./integration/nodes/soak

# The skipped tests are in the parts "handover" and "long-failovers".
long-soak: setup-tests build
	MUSTER_SOAK=15m $(ON_REAL_NODES) -v -skip '^Test(Handover|$(FAILOVER_TESTS))$$' ./integration/nodes/soak

# The skipped tests are parts of their own.
$(LONG_SCENARIOS): long-scenarios-%: setup-tests build $(PACKERS) $(TOOLS)/testcontainers $(TOOLS)/controller $(TOOLS)/nfpm
	tests=$$(SHARD=$* tools/test-shard $(words $(LONG_SCENARIOS)) $(STORIES)); \
		$(ON_REAL_NODES) -run "$$tests" -skip '^Test(NoFalseFindings|QuietNight|Terraform)$$' $(STORIES)

.PHONY: fuzz
fuzz: ## Fuzz every parser for FUZZTIME (10s) each.
	@tools/fuzz $(or $(FUZZTIME),10s)

.PHONY: cover
cover: ## Report the coverage of the unit tests.
	go test -coverprofile=coverage.out ./...
	go tool cover -func=coverage.out | tail -1

.PHONY: bench
bench: setup-bench build ## Measure the figures that the README and docs/reference/performance.md quote.
	go test -run '^$$' -bench . -benchtime 1x -p 1 -timeout 90m ./integration/bench ./cli/backup ./daemon/metrics ./ingress/... ./manager ./manager/api/events ./manager/scheduler

.PHONY: bench-scale
bench-scale: setup build ## Measure clusters of up to 5,000 simulated nodes and of 100 daemons. Needs root and about 32 GB of memory.
	go test -vet=off -run '^$$' -bench . -benchtime 1x -timeout 3h ./integration/bench/scale

.PHONY: bench-peers
bench-peers: setup-bench build ## Run the same work on muster and on Docker Swarm, Kubernetes or release 0.4.0, and print the ratios.
	go test -vet=off -run '^$$' -bench '^Benchmark(Swarm|CheckedUpdate|IdleCluster|KubeRollout|KubeApply|DeployBuild)$$' -benchtime 1x -timeout 60m -v ./integration/bench

# The demo does not use the helper programs, which take minutes to compile. A second job keeps the CPU busy during
# downloads and links. containerd comes after runc, so that it finds the libraries that it shares with muster compiled.
.PHONY: demo
demo: ## Start three nodes and a service on this host, kill a node, and watch the service heal.
	@$(MAKE) --no-print-directory --jobs 2 setup $(BIN)/muster $(BIN)/runc $(RUNTIME)
	integration/demo/up

.PHONY: demo-down
demo-down: ## Stop the demo and remove its state.
	integration/demo/down

# --- Install ---------------------------------------------------------------------------------------------------------

# Firewall profiles and drop-ins, by their paths below the root.
HOST_CONFIG = $(shell cd tools/install && find etc -type f)

.PHONY: install
install: build ## Install into PREFIX (/usr/local), with a systemd unit, firewall profiles and drop-ins.
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/lib/muster $(DESTDIR)$(UNITDIR)
	install -m 0755 $(BIN)/muster $(DESTDIR)$(PREFIX)/bin/muster
	install -m 0755 $(RUNTIME) $(HELPERS) $(DESTDIR)$(PREFIX)/lib/muster/
	sed 's|@PREFIX@|$(PREFIX)|g' tools/install/muster.service > $(DESTDIR)$(UNITDIR)/muster.service
	for file in $(HOST_CONFIG); do install -D -m 0644 tools/install/$$file $(DESTDIR)/$$file; done
	@if [ -z "$(DESTDIR)" ] && [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
	@echo "Installed. Start it with: systemctl enable --now muster"

.PHONY: uninstall
uninstall: ## Remove the installed files, but not /var/lib/muster or the firewalld service, which rules may still name.
	@if [ -z "$(DESTDIR)" ] && [ -d /run/systemd/system ]; then systemctl disable --now muster 2>/dev/null || true; fi
	rm -f $(DESTDIR)$(UNITDIR)/muster.service $(DESTDIR)$(PREFIX)/bin/muster $(addprefix $(DESTDIR)/,$(filter-out etc/firewalld/%,$(HOST_CONFIG)))
	rm -rf $(DESTDIR)$(PREFIX)/lib/muster
	@if [ -z "$(DESTDIR)" ] && [ -d /run/systemd/system ]; then systemctl daemon-reload; fi

# --- Release ---------------------------------------------------------------------------------------------------------

ARCHES := amd64 arm64
CLIENTS := darwin-amd64 darwin-arm64 windows-amd64 windows-arm64
NATIVE = $(shell go env GOHOSTARCH)
GOVULNCHECK := v1.10.0
CC_amd64 := x86_64-linux-gnu-gcc
CC_arm64 := aarch64-linux-gnu-gcc

# To keep earlier versions, specify a directory outside dist/, and use it for every release.
REPOSITORY ?= dist/repository

.PHONY: release
release: setup $(ARCHES:%=programs-%) clients $(PACKERS) $(TOOLS)/nfpm ## Build tarballs, .deb and .rpm packages, SBOMs and checksums for ARCHES (amd64 arm64), and archives of CLIENTS, into dist/. SIGNING_KEY signs them, and adds apt and dnf repositories.
	rm -rf dist
ifdef SIGNING_KEY
	@tools/setup --sign
	tools/release/sign-keyring $(VERSION) dist
else ifdef RELEASE_KEYRING
	install -D -m 0644 "$(RELEASE_KEYRING)" dist/release-keyring.asc
endif
	tools/release/pack $(VERSION) dist $(foreach target,$(ARCHES) $(CLIENTS),$(target)=bin/$(target))
ifdef SIGNING_KEY
	tools/release/sign dist
	tools/release/repository "$(REPOSITORY)" dist
else
	@echo "warning: the release is unsigned and has no repositories, because SIGNING_KEY is not set" >&2
endif

.PHONY: clients $(CLIENTS:%=client-%)
clients: $(CLIENTS:%=client-%) ## Build the client for CLIENTS (darwin and windows, on amd64 and arm64) into bin/OS-ARCH/.
$(CLIENTS:%=client-%): client-%:
	GOOS=$(word 1,$(subst -, ,$*)) GOARCH=$(word 2,$(subst -, ,$*)) \
		go build -ldflags '-s -w -X main.version=$(VERSION)' -o bin/$*/ ./cmd/muster
	GOOS=$(word 1,$(subst -, ,$*)) GOARCH=$(word 2,$(subst -, ,$*)) \
		go build -C cmd/helpers -ldflags '$(HELPER_LDFLAGS)' -o $(CURDIR)/bin/$*/ $(CLIENT_HELPERS)
	GOOS=$(word 1,$(subst -, ,$*)) GOARCH=$(word 2,$(subst -, ,$*)) \
		go build -C gateway/kube -ldflags '-s -w' -o $(CURDIR)/bin/$*/ ./muster-kube

.PHONY: $(ARCHES:%=programs-%)
$(ARCHES:%=programs-%): programs-%:
	$(if $(filter $*,$(NATIVE)),,tools/setup --cross $* && GOARCH=$* CC=$(CC_$*)) $(MAKE) build BIN=bin/$*

.PHONY: audit
audit: ## Check every module for known vulnerabilities, and list newer patch releases. Needs the internet.
	GOBIN=$(abspath $(TOOLS)) go install golang.org/x/vuln/cmd/govulncheck@$(GOVULNCHECK)
	tools/release/audit $(abspath $(TOOLS))/govulncheck

.PHONY: golden
golden: setup-tests ## Have the newest release in RELEASES write its golden state directories, backup and contexts: needs root.
	MUSTER_WRITE_GOLDEN=1 go test -vet=off -count=1 -timeout 30m -v -run '^TestWriteGolden$$' $(STORIES)

.PHONY: $(PACKERS) $(TOOLS)/compat $(TOOLS)/forward
$(PACKERS) $(TOOLS)/compat $(TOOLS)/forward: $(TOOLS)/%:
	go build -ldflags '-s -w' -o $@ ./tools/$*

$(TOOLS)/nfpm: tools/packaging/go.mod tools/packaging/go.sum
	cd tools/packaging && go build $(QUICK_BUILD) -o $(CURDIR)/$@ github.com/goreleaser/nfpm/v2/cmd/nfpm
	@touch $@
