# muster: build, check, test and install. `make` alone lists the main targets.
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
# Go from go.dev is in this directory. sudo removes it from PATH, and may leave the distribution's older Go.
GO_DIR := /usr/local/go/bin
export PATH := $(if $(SUDO_USER),$(GO_DIR):$(PATH),$(PATH):$(GO_DIR))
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

# Two programs that tests run are modules of their own, so that muster does not depend on their libraries.
TESTCONTAINERS := integration/nightly/docker/testdata/testcontainers
CONTROLLER := integration/nightly/kubernetes/testdata/controller
# The modules that are formatted, linted and tested. Those in tools/ only pin versions.
MODULES := . cmd/helpers cmd/runtime gateway/kube $(TESTCONTAINERS) $(CONTROLLER)
# $(call in_each_module,COMMAND) stops at the first failure.
in_each_module = for module in $(MODULES); do (cd $$module; $(1)); done

include tools/tuning.mk

.PHONY: help
help:
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## /{printf "  %-10s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

# --- Build -----------------------------------------------------------------------------------------------------------

.PHONY: build
build: $(CORE) helpers $(BIN)/restic ## Build muster, its helper programs and its runtime into bin/.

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

# Builds only the helper programs for containers, builds and Compose.
.PHONY: helpers
helpers:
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
	cd cmd/runtime && CGO_ENABLED=1 ../../tools/with-libseccomp go build -tags 'seccomp runc_nocriu urfave_cli_no_template godbus_no_tcp osusergo netgo' \
		-ldflags '-s -w -buildid= -linkmode external -extldflags -static' \
		-o $(CURDIR)/$@ github.com/opencontainers/runc
	@touch $@

.PHONY: setup-build
setup-build:
	@tools/setup --build

# Installs the system packages that building, "test" and the demo need.
.PHONY: setup
setup: setup-build
	@tools/setup

# Installs the additional packages that the other tiers need.
.PHONY: setup-tests
setup-tests: setup
	@tools/setup --tests
	@tools/setup-clients

# Adds Caddy, which the benchmarks compare muster with.
.PHONY: setup-bench
setup-bench: setup-tests
	@tools/setup-clients --bench

.PHONY: clean
clean: ## Remove everything that was built.
	rm -rf bin dist .cache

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
	go test ./cli ./cli/internal/findings ./convert/compose ./gateway/docker ./integration/rules ./integration/scripts -update \
		-run '^Test((Findings|Limits|Metrics|DaemonOptions)Page|Parity|ReferenceDocMatchesKeyTable|EveryOperationHasARoute)$$'
	go test -C gateway/kube ./internal/translate/verdict -update -run '^TestReferencePageHasTheTable$$'

# Checks that proto/ is formatted, passes buf lint and matches the generated code.
.PHONY: proto-check
proto-check: $(TOOLS)/buf $(TOOLS)/gofumpt
	tools/proto-check $(TOOLS)/buf $(TOOLS)/gofumpt

# Checks that everything the newest release offered is still there. COMPARE=all adds the older releases. Needs the git
# history.
COMPARE ?= newest
.PHONY: compat
compat: $(TOOLS)/buf $(TOOLS)/compat $(TOOLS)/forward
	$(TOOLS)/forward -check $(RELEASE_SOURCES)
	tools/compat/check $(TOOLS)/buf $(TOOLS)/compat $(COMPARE)

RELEASE_SOURCES = $$(awk '/^[0-9a-f]/ && $$2 > 0 { print $$1 }' RELEASES | xargs -n 1 tools/release/released source)

# Generates the forwarders for the moves in tools/forward/moves. Needs the git history.
.PHONY: forward
forward: $(TOOLS)/forward
	$(TOOLS)/forward $(RELEASE_SOURCES)

.PHONY: fmt
fmt: $(TOOLS)/golangci-lint ## Format the Go code.
	$(call in_each_module,$(CURDIR)/$(TOOLS)/golangci-lint fmt ./...)

# go vet is one of the linters; the test targets do not run it again. Examples that need a cluster have no caller.
.PHONY: lint
lint: rules proto-check $(TOOLS)/golangci-lint $(TOOLS)/deadcode $(ACTIONLINT) ## Check the code, the documents and the repository's rules.
	$(ACTIONLINT) .github/workflows/*.yml
	$(call in_each_module,$(CURDIR)/$(TOOLS)/golangci-lint run --allow-parallel-runners ./...)
	$(call in_each_module,$(CURDIR)/$(TOOLS)/deadcode -test ./... | (! grep -v 'func: Example'))

# --- Test ------------------------------------------------------------------------------------------------------------

include tools/tests.mk

.PHONY: bench
bench: setup-bench build ## Measure the figures that the manual quotes.
	go test -run '^$$' -bench . -benchtime 1x -p 1 -timeout 90m ./integration/bench ./cli/backup ./daemon/metrics ./ingress/... ./manager ./manager/api/events ./manager/scheduler

# Measures clusters of up to 5,000 simulated nodes and of 100 daemons. It needs about 32 GB of memory.
.PHONY: bench-scale
bench-scale: setup build
	go test -vet=off -run '^$$' -bench . -benchtime 1x -timeout 3h ./integration/bench/scale

# Runs the same work on muster and on Docker Swarm, Kubernetes or release 0.4.0, and prints the ratios.
.PHONY: bench-peers
bench-peers: setup-bench build
	go test -vet=off -run '^$$' -bench '^Benchmark(Swarm|CheckedUpdate|IdleCluster|KubeRollout|KubeApply|DeployBuild)$$' -benchtime 1x -timeout 60m -v ./integration/bench

# The demo does not use the helper programs, which take minutes to compile. A second job keeps the CPU busy during
# downloads and links. containerd comes after runc, so that it finds the libraries that it shares with muster compiled.
.PHONY: demo
demo: ## Run a service on three nodes on this host, and kill one.
	@$(MAKE) --no-print-directory --jobs 2 setup $(BIN)/muster $(BIN)/runc $(RUNTIME)
	integration/demo/up

.PHONY: demo-down
demo-down: ## Stop the demo and remove its state.
	integration/demo/down

# --- Install ---------------------------------------------------------------------------------------------------------

# Firewall profiles and drop-ins, by their paths below the root.
HOST_CONFIG = $(shell cd tools/install && find etc -type f)

.PHONY: install
install: build ## Install into PREFIX (/usr/local), with a systemd unit.
	install -d $(DESTDIR)$(PREFIX)/bin $(DESTDIR)$(PREFIX)/lib/muster $(DESTDIR)$(UNITDIR)
	install -m 0755 $(BIN)/muster $(DESTDIR)$(PREFIX)/bin/muster
	install -m 0755 $(RUNTIME) $(HELPERS) $(DESTDIR)$(PREFIX)/lib/muster/
	sed 's|@PREFIX@|$(PREFIX)|g' tools/install/muster.service > $(DESTDIR)$(UNITDIR)/muster.service
	for file in $(HOST_CONFIG); do install -D -m 0644 tools/install/$$file $(DESTDIR)/$$file; done
	@if [ -z "$(DESTDIR)" ] && [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
	@echo "Installed. Start it with: systemctl enable --now muster"

# The firewalld service stays, because rules may still name it.
.PHONY: uninstall
uninstall: ## Remove the installed files, but keep /var/lib/muster.
	@if [ -z "$(DESTDIR)" ] && [ -d /run/systemd/system ]; then systemctl disable --now muster 2>/dev/null || true; fi
	rm -f $(DESTDIR)$(UNITDIR)/muster.service $(DESTDIR)$(PREFIX)/bin/muster $(addprefix $(DESTDIR)/,$(filter-out etc/firewalld/%,$(HOST_CONFIG)))
	rm -rf $(DESTDIR)$(PREFIX)/lib/muster
	@if [ -z "$(DESTDIR)" ] && [ -d /run/systemd/system ]; then systemctl daemon-reload; fi

# --- Release ---------------------------------------------------------------------------------------------------------

ARCHES := amd64 arm64
CLIENTS := darwin-amd64 darwin-arm64 windows-amd64 windows-arm64
NATIVE = $(shell PATH='$(PATH)' go env GOHOSTARCH)
GOVULNCHECK := v1.11.0
CC_amd64 := x86_64-linux-gnu-gcc
CC_arm64 := aarch64-linux-gnu-gcc

# To keep earlier versions, specify a directory outside dist/, and use it for every release.
REPOSITORY ?= dist/repository

# Builds tarballs, .deb and .rpm packages, SBOMs and checksums for ARCHES, and archives of CLIENTS. SIGNING_KEY signs
# them, and adds apt and dnf repositories.
.PHONY: release
release: setup $(ARCHES:%=programs-%) clients $(PACKERS) $(TOOLS)/nfpm ## Build the packages and archives of a release into dist/.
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

# Builds the client for CLIENTS (darwin and windows, on amd64 and arm64) into bin/OS-ARCH/.
.PHONY: clients $(CLIENTS:%=client-%)
clients: $(CLIENTS:%=client-%)
$(CLIENTS:%=client-%): client-%:
	GOOS=$(word 1,$(subst -, ,$*)) GOARCH=$(word 2,$(subst -, ,$*)) \
		go build -ldflags '-s -w -X main.version=$(VERSION)' -o bin/$*/ ./cmd/muster
	GOOS=$(word 1,$(subst -, ,$*)) GOARCH=$(word 2,$(subst -, ,$*)) \
		go build -C cmd/helpers -ldflags '$(HELPER_LDFLAGS)' -o $(CURDIR)/bin/$*/ $(CLIENT_HELPERS)
	GOOS=$(word 1,$(subst -, ,$*)) GOARCH=$(word 2,$(subst -, ,$*)) \
		go build -C gateway/kube -ldflags '-s -w' -o $(CURDIR)/bin/$*/ ./muster-kube

.PHONY: $(ARCHES:%=programs-%)
$(ARCHES:%=programs-%): programs-%:
	$(if $(filter $*,$(NATIVE)),,tools/setup --cross $*)
	$(if $(filter $*,$(NATIVE)),,GOARCH=$* CC=$(CC_$*)) $(MAKE) build BIN=bin/$*

# Checks every module for known vulnerabilities, and lists newer patch releases. Needs the internet.
.PHONY: audit
audit:
	GOBIN=$(abspath $(TOOLS)) go install golang.org/x/vuln/cmd/govulncheck@$(GOVULNCHECK)
	tools/release/audit $(abspath $(TOOLS))/govulncheck

.PHONY: $(PACKERS) $(TOOLS)/compat $(TOOLS)/forward
$(PACKERS) $(TOOLS)/compat $(TOOLS)/forward: $(TOOLS)/%:
	go build -ldflags '-s -w' -o $@ ./tools/$*

$(TOOLS)/nfpm: tools/packaging/go.mod tools/packaging/go.sum
	cd tools/packaging && go build $(QUICK_BUILD) -o $(CURDIR)/$@ github.com/goreleaser/nfpm/v2/cmd/nfpm
	@touch $@
