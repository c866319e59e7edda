# Apportion: what a developer and a newcomer run. "make help" lists it.

SHELL := /bin/bash
.DEFAULT_GOAL := help

# go-nvml binds some calls that NVML's header marks as deprecated.
export CGO_CFLAGS ?= -O2 -g -Wno-deprecated-declarations
# NVML is loaded while a program runs, and its symbols are undefined until then: some
# compilers bind all of them at start (-z now) unless they are told not to.
export CGO_LDFLAGS ?= -O2 -g -Wl,-z,lazy
# With the flag that releases are built with, all targets and all checkouts share one build cache.
export GOFLAGS := $(filter-out -trimpath,$(shell go env GOFLAGS)) -trimpath
# Fewer garbage collections in the compiler, the linker and the linters: a quarter less time.
COLLECT_LESS := GOGC=400

# The libraries of Kubernetes 1.38 need a newer Go, which the go command downloads.
GO_138 := GOTOOLCHAIN=go1.27.3 go

BIN := bin
# gRPC's tracing pages use html/template, whose calls by name make the linker keep
# every method of every type: the plugin then is half as large again.
TAGS := -tags grpcnotrace
# demo: "local" builds and starts a cluster without Docker, "kind" has kind make one in
# Docker, and "auto" is kind where a Docker daemon answers.
DEMO_CLUSTER ?= auto

.PHONY: help
help: ## List the targets.
	@awk -F':.*## ' '/^[a-z0-9-]+:.*## / {printf "  %-16s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

.PHONY: packages
packages: ## Install the Debian packages that the other targets need. Needs root.
	apt-get update -qq
	DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends \
		gcc libc6-dev make git ca-certificates runc busybox-static iproute2 util-linux debian-archive-keyring protobuf-compiler libprotobuf-dev \
		gcc-aarch64-linux-gnu libc6-dev-arm64-cross qemu-user-static chromium fonts-dejavu-core >/dev/null
	@# Debian's npm conflicts with other builds of Node.js, which bring their own.
	command -v npm >/dev/null || DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends nodejs npm >/dev/null

.PHONY: build
build: fake-library ## Build the programs and the fake libnvidia-ml into bin/.
	go build $(TAGS) -o $(BIN)/ ./cmd/...

# Go's linker takes no name for a shared library, so the C linker is told.
FAKE_LIBRARY := $(BIN)/libnvidia-ml.so
.PHONY: fake-library
fake-library: ## Build NVML for fake GPUs, as bin/libnvidia-ml.so.
	go build $(TAGS) -buildmode=c-shared -ldflags '-extldflags "-Wl,-soname,libnvidia-ml.so.1"' -o $(FAKE_LIBRARY) ./pkg/fake/libnvidia-ml

.PHONY: image
image: ## Build the driver's image without Docker, as bin/apportion.tar; for Arm with ARCH=arm64.
	cd e2e && go run ./cmd/buildimage -arch "$(ARCH)" -o ../$(BIN)/apportion$(ARCH:%=-%).tar

.PHONY: release
release: ## Build the files of a release into bin/release: make release VERSION=0.2.0
	cd e2e && go run ./cmd/release files -version "$(VERSION)" -archs "$(ARCHS)" -o ../$(BIN)/release

.PHONY: push
push: ## Build the image, push it and the chart: make push REGISTRY=registry.example.com/gpu [VERSION=] [ARCHS=amd64] [PLAIN_HTTP=true]
	@cd e2e && go run ./cmd/release push -registry "$(REGISTRY)" -version "$(VERSION)" -archs "$(ARCHS)" -plain-http=$(or $(PLAIN_HTTP),false)

.PHONY: test
test: ## Run all unit and integration tests with the race detector. Needs no root.
	@echo "Testing the driver. On a new machine the libraries are compiled first, which takes minutes."
	@# Twice as many packages as processors, since some wait, and first the one that waits
	@# most. "make lint" does the vetting.
	$(COLLECT_LESS) go test -race -vet=off -timeout 20m -p $$(($$(nproc) * 2)) ./pkg/node/driver ./...
	@if command -v node >/dev/null; then node --test pkg/gpumap/server/logic.test.mjs; else echo "Skipped, as node is missing: the tests of the map's page."; fi

.PHONY: test-fast
test-fast: ## Test one tree without the race detector: make test-fast PKG=./pkg/gpu/...
	go test -vet=off $(or $(PKG),$(error name the packages, such as make test-fast PKG=./pkg/gpu/...))

.PHONY: test-scheduler
test-scheduler: ## Compare the allocator with those of kube-scheduler 1.37 and 1.38, and the search for room and defrag with brute force.
	cd bench/kube138 && $(GO_138) build -o ../../$(BIN)/allocate-1.38 ./cmd/allocate
	go test -count=1 -timeout 30m -v -run '^Test.*AgainstKubeScheduler$$' ./pkg/plan/allocator/internal/solver -cases 200000 -allocator-1.38 "$(CURDIR)/$(BIN)/allocate-1.38"
	go test -count=1 -v -run BruteForce ./pkg/plan/allocator -games 1500
	go test -count=1 -timeout 30m -v ./pkg/plan/internal/bruteforce -clusters 2000 -traces 20 -small-traces 200

.PHONY: test-nvml-errors
test-nvml-errors: ## Have each NVML call of the inventory and the exporter fail with each error code.
	go test -count=1 -run '^Test(EveryCall|NoCode)' ./pkg/metrics/gpumetrics -all-codes

# Needs Debian's gcc-aarch64-linux-gnu, libc6-dev-arm64-cross and qemu-user-static, as the
# next one does. The second package has no tests: its C types differ there, and it must compile.
.PHONY: test-arm64
test-arm64: ## Test what containers get on an arm64 machine, with qemu.
	GOARCH=arm64 CGO_ENABLED=1 CC=aarch64-linux-gnu-gcc \
		go test -vet=off -trimpath -exec 'qemu-aarch64-static -L /usr/aarch64-linux-gnu' ./pkg/node/cdi ./pkg/fake/internal/clibrary

.PHONY: test-arm64-image
test-arm64-image: ## Build the image for arm64 and run its programs with qemu.
	$(MAKE) image ARCH=arm64
	cd e2e && go test -count=1 -v -run TestProgramsRunOnArm64 ./image -arm64-image "$(CURDIR)/$(BIN)/apportion-arm64.tar"

# Of the platforms of a release, this one has the least in common with a node.
.PHONY: test-portable
test-portable: ## Check that the CLI compiles without cgo and Unix.
	CGO_ENABLED=0 GOOS=windows GOARCH=amd64 go build $(TAGS) -o /dev/null ./cmd/apportion

.PHONY: test-nvidia
test-nvidia: ## Test against the files of real NVIDIA drivers, which it downloads from Debian. Needs root, no GPU.
	cd e2e && go test -vet=off -count=1 -timeout 20m -v ./nvidia

.PHONY: test-karpenter
test-karpenter: ## Test what the catalog gives to Karpenter, with Karpenter itself.
	cd pkg/plan/catalog/karpenter && go test ./...
	cd pkg/catalog/karpenter && go test ./...
	cd bench/allocator && go test ./...

.PHONY: lint
lint: ## Check formatting, go.mod files, workflows and generated files, and run vet and the linters.
	$(COLLECT_LESS) hack/lint
	hack/check-generated

.PHONY: compat
compat: ## Check that what was released still works. Needs the repository's history.
	go run ./hack/compat

.PHONY: fuzz
fuzz: ## Run every fuzz target for FUZZTIME.
	hack/fuzz $(or $(FUZZTIME),10s)

.PHONY: e2e
e2e: ## Test the chart, the images and everything on a local cluster. Needs root, chromium and npm.
	cd e2e && go test -vet=off -count=1 -short $$(go list ./... | grep -v /suite)
	cd e2e && go test -vet=off -count=1 -short -p 1 -timeout 60m -v ./suite/...

.PHONY: e2e-long
e2e-long: ## Test as e2e does, with the slow scenarios, test-nvidia, the other architectures and the benchmark. Needs root.
	cd e2e && go test -vet=off -count=1 -p 1 -timeout 120m -v ./...
	$(MAKE) test-arm64 bench

.PHONY: e2e-kind
e2e-kind: ## Test on a cluster of kind's, in a Docker of its own if none runs. Needs root.
	@# Skipped: tests that need more than kubectl and a node's files, or no cluster at all.
	cd e2e && E2E_KIND=1 go test -count=1 -timeout 60m -v -skip 'Killed|WhateverFails|MadeAgain|AgainstAModel|AsPlanned|InTwoPods|TheOperator' ./suite

# For example: make e2e-versions K8S="1.34.4 1.38.0-rc.0"
.PHONY: e2e-versions
e2e-versions: ## Test on another release of Kubernetes and note what it can do. Needs root.
	cd e2e && go run ./cmd/versions $(or $(K8S),$(error name a release, such as make e2e-versions K8S=1.34.4))

# For example: make e2e-upgrade K8S=1.36.3
.PHONY: e2e-upgrade
e2e-upgrade: ## Upgrade a cluster from another release of Kubernetes while pods hold devices. Needs root.
	cd e2e && E2E_UPGRADE=1 E2E_KUBERNETES=$(or $(K8S),$(error name a release, such as make e2e-upgrade K8S=1.36.3)) \
		go test -count=1 -timeout 60m -v -run UpgradeOfKubernetes ./suite

.PHONY: kind-image
kind-image: ## Build an image for kind's nodes, where kindest/node cannot be pulled. Needs root.
	cd e2e && go run ./cmd/localcluster kind-image

# For example: make soak SOAK_FLAGS="--duration 5m --seed 7"
.PHONY: soak
soak: ## Run random claims and faults for 30 minutes, against a model. Needs root.
	cd e2e && go run ./cmd/soak $(SOAK_FLAGS)

.PHONY: generate
generate: ## Generate the config API's files, the ownership service and the fake libnvidia-ml.
	hack/generate

.PHONY: bench
bench: fake-library ## Measure prepare and unprepare of the real plugin, ownership and scrapes.
	go build $(TAGS) -ldflags "-s -w" -o $(BIN)/ ./cmd/apportion-kubelet-plugin ./cmd/apportion-exporter ./cmd/apportion-mps ./cmd/apportion-webhook
	cd e2e && go run ./cmd/bench --plugin ../$(BIN)/apportion-kubelet-plugin
	@echo "Joining 100,000 claims with their pods, an event's way to a client, and a scrape of 8 GPUs x 26 fields x 16 owners of each:"
	go test -run '^$$' -bench '^Benchmark(Join|Held|WatchEvent|Scrape|Change)$$' -benchmem ./pkg/ownership ./pkg/ownership/client ./pkg/metrics/exporter
	go test -count=1 -v -run '^TestAScrapeCopiesNothing$$' ./pkg/metrics/exporter

.PHONY: bench-allocator
bench-allocator: ## Measure the allocator beside kube-scheduler's and Karpenter's.
	cd bench/allocator && go run .

.PHONY: bench-defrag
bench-defrag: ## Count the GPUs that defrag frees on 20 traces of pods that come and go.
	go test -count=1 -v -run '^TestDefragOnTraces$$' ./pkg/plan/internal/bruteforce -traces 20

.PHONY: bench-map
bench-map: ## Measure the map on 1,000 nodes that are only objects. Needs chromium.
	cd e2e && go run ./cmd/mapbench

.PHONY: bench-operator
bench-operator: ## Measure the operator on 200 nodes that are only objects.
	cd e2e && go test -run '^$$' -bench . -benchtime 10x ./suite/operator

.PHONY: bench-scheduler
bench-scheduler: ## Measure what kube-scheduler pays for what nodes publish, in 1.37 and 1.38. Takes 45 minutes.
	cd bench/kube138 && $(GO_138) build -o $(abspath $(BIN))/ ./cmd/schedulercost
	cd bench/allocator && go run . -scheduler -kube138 $(abspath $(BIN))/schedulercost
	cd e2e && go run ./cmd/schedulerbench

.PHONY: demo
demo: ## Start a cluster with fake GPUs and show pods that use them. Needs Docker or root.
	cd e2e && go run ./cmd/demo up --cluster $(DEMO_CLUSTER)

.PHONY: screenshots
screenshots: ## Make the README's pictures of the map from the demo. Needs root and chromium.
	$(MAKE) demo DEMO_CLUSTER=local
	cd e2e && go run ./cmd/screenshots
	mkdir -p $(BIN)/shots && cd e2e && go test -count=1 ./browser -run Pending/marks -shots "$(CURDIR)/$(BIN)/shots"
	cp $(BIN)/shots/move-wide-dark.png docs/images/map-pending.png

.PHONY: demo-down
demo-down: ## Stop the demo's cluster and remove all it made.
	cd e2e && go run ./cmd/demo down --cluster $(DEMO_CLUSTER)

.PHONY: clean
clean: ## Remove what was built.
	rm -rf $(BIN) e2e/.bin
