# Everything here needs only Go, except where a line says otherwise.
SHELL    := /bin/bash
RELEASE  := $(shell deploy/release version)
VERSION  ?= $(RELEASE)
COMMIT   ?= $(shell deploy/release commit)
FUZZTIME ?= 10s
SOAKTIME ?= 10s
LDFLAGS  := -s -w -X main.version=$(VERSION) -X "main.commit=$(COMMIT)"

ifeq ($(RELEASE),)
$(error "deploy/release version" failed)
endif

# One way of compiling for everything, so that nothing is compiled twice. No binary is linked
# with DWARF, so the compiler need not write it. Stack traces and profiles do not use it.
BUILDFLAGS         := -trimpath -gcflags=all=-dwarf=false
export GOFLAGS     ?= $(BUILDFLAGS)
export CGO_ENABLED ?= 0

# Tools and downloads that outlive a checkout.
CACHE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/chronik
compat compat-full test-s3: export CHRONIK_COMPAT_DIR ?= $(CACHE)/compat

# The compiler and the linker are faster with fewer garbage collections. Tests keep the
# default, because some measure memory. "make lint" vets.
TOOLGC := GOGC=off GOMEMLIMIT=1GiB
GOTEST ?= go test
TEST   := $(TOOLGC) $(GOTEST) -vet=off -exec 'env -u GOGC -u GOMEMLIMIT'

.DEFAULT_GOAL := help
.PHONY: help build run cluster cluster-stop test race fuzz soak lint alerts gen clients realrun sim model browser browser-jaeger
.PHONY: bench bench-cluster bench-cloud bench-failover bench-election bench-tracing bench-accounts bench-kafka jaeger jaeger-stop jaeger-test trace-demo demo
.PHONY: api-check check-full cross docs lint-scripts race-full test-docs test-long test-proxies test-s3
.PHONY: compat compat-full chaos chaos-reference upgrade behavior test-root helm tools release release-check check-clean clean
.PHONY: manual version packages image release-image registry-chart lint-workflows
.PHONY: test-full full-list sdk sdk-check sdk-scenarios sdk-gen bench-sdk durable-streams

# sources_with returns the packages that have a file named like $(1) with a line that matches $(2).
sources_with = $(sort $(patsubst %/,./%,$(dir $(shell grep -rlE --include='$(1)' '$(2)' api kafka raft server storage test web))))

# marked returns a pattern for the tests in the packages $(2) that have the marker $(1).
marked = '$(or $(shell .ci/marked $(1) $(2)),$(error .ci/marked failed))'

# Packages that only "make test-long" tests completely, and packages with targets of their own. Most tests of LONG_ONLY and
# LISTENERS start nodes. "make test-long" runs the full forms in LONG_ONLY, and the short forms in LISTENERS.
MODEL      := ./test/servertest/internal/model
LONG_ONLY  := ./test/servertest ./server/chronik ./server/client ./api/client ./test/endurance ./test/coordinator ./test/transactions ./server/internal/mirror/aclsync ./server/internal/mirror/nodetest ./server/internal/mirror/schemasync ./server/internal/route ./server/node $(MODEL)
LISTENERS  := ./api ./kafka
OWN_TARGET := ./test/browser ./test/chaos ./test/sdk ./test/durablestreams ./test/powerloss ./kafka/compat

# The longest packages start first.
TESTED = ./raft ./storage/plog ./server/http1 ./storage/kv \
	$(filter-out $(addprefix %/chronik,$(LONG_ONLY:.%=%) $(LISTENERS:.%=%) $(OWN_TARGET:.%=%)), \
	$(shell go list -e -find -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...))

# Tests of whole nodes mostly wait: more of them at once than there are processors.
WAITING := -parallel 8 -p $(shell expr $$(getconf _NPROCESSORS_ONLN) + 3)

##@ Every day

build: ## build the static binary bin/chronik
	$(TOOLGC) CGO_ENABLED=0 go build $(BUILDFLAGS) -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/chronik ./server/chronik

run: build ## build and run one node with its data in ./data (ARGS="--http …" adds flags)
	@exec ./bin/chronik serve --data-dir ./data $(ARGS)

cluster: build ## run three nodes on 127.0.0.1:8081 to 8083, with merged logs and data in ./data-cluster
	@exec ./deploy/cluster up

cluster-stop: ## stop the three nodes
	@./deploy/cluster down

QUICK          = $(call marked,quick,./test/servertest)
QUICK_LISTENER = $(call marked,quick,$(LISTENERS))

# Without the first command, the others would each compile what they share.
test: ## run unit tests, and a few cluster scenarios of every feature (needs only Go)
	@$(TOOLGC) go build ./test/servertest
	@($(TEST) -run $(QUICK) ./test/servertest && $(TEST) $(WAITING) -run $(QUICK_LISTENER) $(LISTENERS)) & \
	$(TEST) $(WAITING) $(TESTED); status=$$?; wait $$! && exit $$status

MARKED_LONG = $(call sources_with,*_test.go,^//test:long)

# The model runs alone: its six nodes drop a follower after 700 ms, which they miss on a share of one processor.
test-long: ## test what "make test" leaves out: most tests that start nodes, the command line and the Go clients
	@($(TEST) $(WAITING) -skip $(QUICK_LISTENER) $(LISTENERS) && \
	CHRONIK_TEST_LONG=1 $(TEST) -p 1 -run $(call marked,long,$(MARKED_LONG)) $(MARKED_LONG)) & \
	CHRONIK_TEST_LONG=1 $(TEST) $(WAITING) -skip $(QUICK) $(filter-out $(MODEL),$(LONG_ONLY)); status=$$?; wait $$! && exit $$status
	CHRONIK_TEST_LONG=1 $(TEST) $(MODEL)

MODULES := . test/bench test/released/apicheck deploy/check kafka/compat/drivers/go docs/examples/go

lint: ## run gofmt, vet and staticcheck ("make test" checks the other source rules)
	@out=$$(gofmt -l .); test -z "$$out" || { echo "gofmt -w: $$out"; exit 1; }
	export GOGC=400; for module in $(MODULES); do \
	go -C $$module vet ./... && go -C $$module run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./... || exit 1; done
	cd test/bench && $(TEST) .

gen: ## regenerate the control plane's server and client from openapi.yaml
	go generate ./api/...

docs: ## regenerate the tables in docs/ and the maps of server/ and test/ from the code
	CHRONIK_UPDATE=1 $(TEST) -count=1 -p 1 -run '^TestReference[A-Z]' \
	./api ./kafka ./kafka/compat ./server/chronik ./server/topicconfig ./test/servertest ./test/tidy

clean: ## remove bin/ and dist/
	rm -rf bin dist

##@ More tests

# All tests of packages that start goroutines, and the marked ones of those that start many nodes.
# By default, each test binary would sleep for a second before it exits.
RACE       := CGO_ENABLED=1 GORACE=atexit_sleep_ms=0 $(TEST) -race -short -timeout 15m
RACE_NODES := ./test/servertest ./api ./kafka ./server/chronik
CONCURRENT  = ./server/internal/mirror/nodetest ./test/coordinator ./test/transactions \
	$(filter-out $(RACE_NODES) ./test/% ./kafka/compat%,$(call sources_with,*.go,^[[:space:]]+go |[.]Go\>|AfterFunc))

race: ## run concurrent code and a few scenarios of every feature under the race detector (needs a C compiler)
	@$(RACE) -p 3 -parallel 4 -skip $(call marked,norace,$(CONCURRENT)) $(CONCURRENT)
	@$(RACE) -parallel 4 -run $(call marked,race,$(RACE_NODES)) $(RACE_NODES)

test-docs: ## run the commands of the runbooks and operations guides against real processes (needs curl, jq, kcat, openssl, ss)
	CHRONIK_TEST_DOCS=1 $(TEST) -count=1 -parallel 4 -run '^Test(Runbook|SecurityPage|OperationsPages)$$' ./server/chronik

test-proxies: ## run documented requests, streams and uploads through nginx and HAProxy (needs both)
	CHRONIK_TEST_PROXIES=1 $(TEST) -count=1 -run '^TestProxies' ./server/chronik

test-s3: ## back up to and restore from SeaweedFS and MinIO (needs both, or micromamba; a JDK, Maven)
	minio=$$(./deploy/tool minio) && weed=$$(./deploy/tool weed) && \
	CHRONIK_TEST_MINIO=$$minio CHRONIK_TEST_WEED=$$weed $(TEST) -count=1 -p 1 -run '^TestS3Servers' ./server/chronik ./kafka/compat

POWER_LOSS = mkdir -p bin && CHRONIK_TEST_ROOT=1 $(TEST) -count=1 -v -artifacts -outputdir $(CURDIR)/bin

test-root: ## test a full disk, failing syncs, power cuts, low memory, a network partition, the image and Compose (needs root, strace, ip, python3)
	CHRONIK_TEST_ROOT=1 $(TEST) -count=1 -v -run 'TestRoot|SyncError|Image|Vanished' ./test/chaos ./server/chronik ./raft/wire ./storage/plog
	$(POWER_LOSS) -run TestRoot ./test/powerloss

upgrade: ## upgrade three nodes from each earlier release under load, with a rollback (needs the full Git history)
	CHRONIK_UPGRADE=1 $(TEST) -count=1 -timeout 14m -parallel 3 -v -run '^TestUpgrade' ./test/chaos

LAST_RELEASE ?= 4c4724d6

behavior: ## run the client tests and the manual of LAST_RELEASE against the current code (needs the Git history, python3, npm, and the tools of test-docs)
	CHRONIK_RELEASE=$(LAST_RELEASE) $(TEST) -count=1 -timeout 20m -v -run '^TestReleasedBehavior$$' ./test/released

realrun: build ## write Go's source tree to a node that is killed halfway, and read it back (REALRUN_SHORT=1 for a subset)
	go run ./test/realrun -chronik bin/chronik

# TestBrowser takes as long as the others together, so it must not wait for them.
browser: ## test every console screen in headless Chromium (needs it: apt-get install chromium-headless-shell)
	export CHRONIK_BROWSER=$${CHRONIK_BROWSER:-1}; $(TEST) -count=1 -timeout 14m -v -run '^TestBrowser$$' ./test/browser & \
	$(TEST) -count=1 -timeout 14m -parallel 1 -v -skip '^TestBrowser$$' ./test/browser; \
	status=$$?; wait $$! && exit $$status

COMPAT ?= short

# librdkafka's tests mostly wait. They run beside the first of the other suites, which run one at a time.
compat: ## run third-party Kafka clients and their test suites (needs npm, python3, a C++ compiler, kcat, jq, a JDK, Maven)
	CHRONIK_COMPAT=$(COMPAT) $(TEST) -count=1 -timeout 3h -parallel 8 -v -run '^TestLibrdkafka$$' ./kafka/compat & \
	CHRONIK_COMPAT=$(COMPAT) $(TEST) -count=1 -timeout 3h -parallel 3 -v -skip '^TestLibrdkafka$$' ./kafka/compat; \
	status=$$?; wait $$! && exit $$status

##@ Random searches and long runs

# .github/workflows/full.yml runs each part as a job.
FULL := full-tests full-race full-sim full-model full-fuzz full-chaos full-power-loss full-endurance full-compat full-clients full-upgrade full-console full-containers full-release
.PHONY: $(FULL)
check-full: ## run .ci/run, then the long searches, the repeats and the slow tests (takes hours; needs root)
	bash .ci/run
	$(MAKE) -j1 $(FULL)
full-list:
	@printf '%s\n' $(FULL)
full-tests:
	CHRONIK_TEST_REPEATS=1 .ci/archive
	CHRONIK_TEST_REPEATS=1 $(MAKE) test-full test-s3 soak realrun
full-race:
	.ci/ahead $(MAKE) race-full
full-sim:
	SIM_FROM=$$(date +%s) SIM_TIME=5m $(MAKE) sim
full-model:
	MODEL_TIME=30m $(MAKE) model
# By time, the toolchain can fail a target whose last input is still running when the time ends.
full-fuzz:
	$(MAKE) fuzz FUZZTIME=20000x
full-chaos:
	$(MAKE) chaos-reference
	CHRONIK_COMMANDS=10 $(MAKE) chaos
# Needs root, python3, xfsprogs and btrfs-progs.
full-power-loss:
	export CHRONIK_POWER_CUTS=$${CHRONIK_POWER_CUTS:-100}; $(POWER_LOSS) -timeout 3h -run '^TestFileSystems$$' ./test/powerloss
full-endurance:
	ENDURANCE_TIME=$${ENDURANCE_TIME:-1h} $(TEST) -count=1 -timeout 0 -v -run TestRealLimits ./test/endurance
full-compat: compat-full
full-clients:
	CHRONIK_TEST_LONG=1 $(MAKE) sdk-scenarios clients durable-streams
full-upgrade:
	CHRONIK_TEST_LONG=1 $(MAKE) upgrade behavior
full-console:
	$(MAKE) browser jaeger-test
full-release:
	$(MAKE) release-check alerts TOOL_FLAGS=--source
# The image's build has no network, so it needs all modules in the cache.
full-containers: ## build the image, and run it and the Compose file under podman, which it installs (needs root, Debian, micromamba)
	.ci/install containers
	go mod download
	compose=$$(./deploy/tool docker-compose) && weed=$$(./deploy/tool weed) && \
	CHRONIK_TEST_CONTAINERS=1 CHRONIK_TEST_COMPOSE=$$compose CHRONIK_TEST_WEED=$$weed $(TEST) -count=1 -timeout 40m -v ./test/containers

test-full: ## run the unit and property tests, and those of both listeners, with all seeds and full loads
	@CHRONIK_TEST_LONG=1 $(TEST) $(WAITING) $(LISTENERS) $(TESTED)

race-full: ## run all of "make test" and "make test-long" under the race detector
	@CHRONIK_TEST_LONG=1 $(RACE) -timeout 2h $(LISTENERS) $(TESTED) $(filter-out $(MODEL),$(LONG_ONLY))
	@CHRONIK_TEST_LONG=1 $(RACE) $(MODEL)

compat-full: ## run "make compat" including the slow tests
	$(MAKE) compat COMPAT=full

sim: ## run the simulator with and without tiered storage for SIM_TIME (12h) each, starting at seed SIM_FROM; SIM_SEED=n replays one seed
	@if [ -n "$$SIM_SEED" ]; then $(TEST) -count=1 -v -run '^TestSeed$$' ./test/sim; else \
	SIM_SEEDS=$${SIM_SEEDS:-2000} SIM_TIME=$${SIM_TIME:-12h} $(TEST) -p 1 -count=1 -timeout 25h -v -run '^Test(Seeds|Mutants|Simulated.*)$$' \
	./server/internal/backup/uploader ./test/sim; fi

model: ## check all features under faults against a model for MODEL_TIME (5m); MODEL_SEED=n replays one seed
	@if [ -n "$$MODEL_SEED" ]; then $(TEST) -count=1 -v -run '^TestSeed$$' $(MODEL); else \
	MODEL_TIME=$${MODEL_TIME:-5m} $(TEST) -count=1 -timeout 0 -v -run '^Test(Seeds|Mutations)$$' $(MODEL); fi

chaos: ## run all fault scenarios with real processes; two inject random faults for at least CHAOS_TIME (5m) each
	@mkdir -p bin
	CHAOS_TIME=$${CHAOS_TIME:-5m} $(TEST) -count=1 -timeout 3h -v -artifacts -outputdir $(CURDIR)/bin \
	-parallel 3 ./test/chaos

chaos-reference: ## run the reference scenario, then kill each node role CHAOS_ROUNDS (20) times under load
	CHAOS_ROUNDS=$${CHAOS_ROUNDS:-20} $(TEST) -count=1 -timeout 1h -v -run 'TestReference|TestVictims' ./test/chaos

FUZZED = $(patsubst ./%,%,$(call sources_with,*_test.go,^func Fuzz))

fuzz: ## run each fuzz target for FUZZTIME (10s); "make fuzz/DIR" runs those of one package
	@$(MAKE) --no-print-directory $(FUZZED:%=fuzz/%)

fuzz/%:
	@tmp=$$(mktemp -d) && trap 'rm -rf "$$tmp"' EXIT && cache=$$(go env GOCACHE)/fuzz/chronik/$* && cd $* && \
	$(TOOLGC) go test -c -vet=off -ldflags=-w -fuzz . -o "$$tmp/fuzz.test" && \
	for name in $$(sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\).*/\1/p' ./*_test.go); do echo "== $* $$name"; \
	"$$tmp/fuzz.test" -test.run '^$$' -test.fuzz "^$$name$$" -test.fuzztime $(FUZZTIME) -test.parallel 2 \
	-test.fuzzcachedir "$$cache" >"$$tmp/output" 2>&1 || { cat "$$tmp/output"; exit 1; }; done

soak: ## crash the storage engine at random moments for SOAKTIME (10s)
	$(TEST) -run '^TestSoak$$' -v -timeout 0 -parallel 4 ./storage/plog -soak $(SOAKTIME)

##@ Static checks

lint-scripts: ## run shellcheck, Ruff, mypy, and tsc --checkJs on the console (needs shellcheck, python3, npm)
	git grep -lE '^#!.*(/| )bash$$' -- ':!*.go' ':!*.md' | xargs shellcheck --severity=warning
	test -x "$(CACHE)/lint/bin/pip" || python3 -m venv "$(CACHE)/lint"
	"$(CACHE)/lint/bin/pip" install --quiet --disable-pip-version-check ruff==0.17.9 mypy==2.5.0
	"$(CACHE)/lint/bin/ruff" check --no-cache --line-length 140 api/clients kafka/compat/drivers/python test/failover test/durablestreams test/powerloss
	"$(CACHE)/lint/bin/mypy" --strict --cache-dir "$(CACHE)/lint/mypy" test/powerloss
	web/typecheck/run

lint-workflows: ## check the GitHub workflows with actionlint
	actionlint=$$(./deploy/tool actionlint) && "$$actionlint" .github/workflows/*.yml

api-check: ## check that the Go API and openapi.yaml are compatible with the last release, and that the implementation exports no new name
	cd test/released/apicheck && $(TEST) . && go run .

cross: ## compile every package for macOS and Windows
	$(TOOLGC) GOOS=darwin GOARCH=arm64 go build ./...
	$(TOOLGC) GOOS=windows GOARCH=amd64 go build ./...

helm: ## check the chart, the Compose file and the scripts in deploy/, and install the chart on a local API server (needs micromamba, the Git history)
	helm=$$(./deploy/tool helm $(TOOL_FLAGS)) && cd deploy/check && CHRONIK_HELM=$$helm $(TEST) -count=1 .

alerts: ## check the alert rules, the Prometheus configuration and the dashboard with promtool
	promtool=$$(./deploy/tool promtool $(TOOL_FLAGS)) && \
	(cd deploy/prometheus && "$$promtool" check config prometheus.yml compose.yml && $(TOOLGC) "$$promtool" test rules alerts_test.yml) && \
	CHRONIK_PROMTOOL=$$promtool $(TEST) -count=1 -run '^TestPanels$$' ./test/servertest

check-clean: ## fail if the work tree has uncommitted changes
	@out=$$(git status --porcelain); test -z "$$out" || { echo "not committed:"; echo "$$out"; exit 1; }

##@ Clients

sdk: sdk-check ## check the Python and TypeScript clients, then run the scenarios (needs python3, npm, nginx)
	@$(MAKE) --no-print-directory sdk-scenarios

sdk-check: build ## lint, type-check, test, package and install the Python and TypeScript clients (needs python3, npm)
	api/sdk/python/run check
	api/sdk/typescript/run check
	api/sdk/typescript/run script test/failover/clients.mjs

sdk-scenarios: ## run the Python, TypeScript and Go clients through faults of real nodes (needs python3, npm, nginx)
	CHRONIK_TEST_SDK=1 $(TEST) -count=1 -parallel 3 ./test/sdk

durable-streams: ## run the conformance suite and the official clients of Durable Streams against three nodes (needs python3, npm, HAProxy)
	CHRONIK_TEST_STREAMS=1 $(TEST) -count=1 -parallel 4 ./test/durablestreams

sdk-gen: ## regenerate the generated code of the Python and TypeScript clients (needs python3, npm)
	api/sdk/python/run generate
	api/sdk/typescript/run generate

clients: build ## test generated Go, Java, Python and TypeScript clients against live nodes (needs a JDK, Maven, node, python3)
	bash api/clients/run $(CLIENTS)

##@ Tracing

demo: build ## start one node and Jaeger, and write one traced record
	@./deploy/demo

trace-demo: ## write one record to three nodes and print its trace and Jaeger URL
	@echo "Step 1 of 3: building Chronik. The first build downloads its Go modules and takes about 2 minutes on two cores."
	@deploy/hide-downloads $(MAKE) -s build
	@deploy/hide-downloads go build -buildvcs=false -o bin/tracedemo ./test/tracedemo
	@echo "Step 2 of 3: starting Jaeger."
	@./deploy/jaeger up
	@echo "Step 3 of 3: starting three nodes and writing a record, which takes a few seconds."
	@bin/tracedemo -chronik bin/chronik

jaeger: ## start Jaeger in the background: the installed one, the image, or a build with a stand-in UI
	@./deploy/jaeger up

jaeger-stop: ## stop Jaeger
	@./deploy/jaeger down

jaeger-test: build ## run docs/examples, and check traces in Jaeger's API and UI (needs python3, npm, Chromium, micromamba)
	jaeger=$$(./deploy/jaeger build) && ui=$$(./deploy/tool jaeger-query) && \
	CHRONIK_JAEGER=$$jaeger CHRONIK_JAEGER_UI=$$ui $(TEST) -count=1 -timeout 20m -v ./test/tracedemo

browser-jaeger: build ## test the link from a record in the console to its trace in Jaeger
	jaeger=$$(./deploy/jaeger build) && CHRONIK_JAEGER=$$jaeger CHRONIK_BROWSER=$${CHRONIK_BROWSER:-1} \
	$(TEST) -count=1 -timeout 3m -v -run '^TestBrowserJaeger$$' ./test/browser

##@ Benchmarks

bench: build ## compare one node with the machine's limits and with NATS (BENCH_SHORT=1 for a sample within two minutes)
	cd test/bench && go run . -chronik ../../bin/chronik

bench-cluster: build ## compare three nodes with one node and with NATS R3 (BENCH_SHORT=1 for under three minutes)
	cd test/bench && go run . -cluster -chronik ../../bin/chronik

bench-cloud: build ## compare three nodes with NATS and Kafka on a cloud's links and disks (needs Linux 6.11, a JDK, Maven)
	cd test/bench && go run . -cloud -chronik ../../bin/chronik

bench-tracing: build ## measure the cost of tracing: off, 1%, every request (BENCH_SHORT=1 for one minute)
	cd test/bench && go run . -tracing -chronik ../../bin/chronik

bench-accounts: build ## measure the cost of authentication, ACLs and TLS (BENCH_SHORT=1 for under two minutes)
	cd test/bench && go run . -accounts -chronik ../../bin/chronik

bench-kafka: build ## compare the Kafka listener with Apache Kafka (needs a JDK, Maven; BENCH_SHORT=1 for a sample within four minutes)
	cd test/bench && go run . -kafka -chronik ../../bin/chronik

bench-sdk: ## compare the Python and TypeScript clients with kafka-python and KafkaJS (needs python3, npm; BENCH_SHORT=1 for one round)
	go test -vet=off -run '^$$' -bench '^BenchmarkClients$$' -benchtime 1x ./test/sdk

bench-failover: $(if $(CHRONIK_BIN),,build) ## show what real clients see when a node fails, beside Apache Kafka (needs root, ip, a JDK, Maven, python3, npm, nginx, HAProxy)
	cd test/bench && go run . failover -chronik '$(abspath $(or $(CHRONIK_BIN),bin/chronik))' -systems '$(SYSTEMS)' -faults '$(FAULTS)' \
	$(if $(CONTROLLER),-controller) $(if $(FAULT_TIME),-length $(FAULT_TIME))

bench-election: ## measure the time until the next acknowledged write after a node is killed or stops responding (about four minutes)
	CHRONIK_FAILOVER=$${CHRONIK_FAILOVER:-20} $(TEST) -count=1 -timeout 30m -v -run '^TestFailover$$' \
	-bench '^BenchmarkUnreachableLeader$$' -benchtime 10x ./test/chaos

##@ Releases

# A release is for all of them; CI builds each system and each processor once.
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

CHECKSUMS := cd dist && rm -f SHA256SUMS && sha256sum * >SHA256SUMS && cat SHA256SUMS

version: ## copy the version in server/chronik/version.go to the image, the chart and the clients
	CHRONIK_UPDATE=1 $(TEST) -count=1 -run '^TestVersionIsCopied$$' ./test/tidy

manual: ## write the manual as a static site to bin/site/manual
	@rm -rf bin/site && go run ./web/internal/writemanual bin/site

release: manual ## build reproducible binaries and archives for Linux and macOS, an SBOM and SHA256SUMS in dist/ (needs Git)
	@rm -rf dist && mkdir -p dist && install -m 644 deploy/systemd/* dist/
	@for platform in $(PLATFORMS); do \
	name=dist/chronik-$(VERSION)-$${platform/\//-}; echo $$name; \
	GOOS=$${platform%/*} GOARCH=$${platform#*/} CGO_ENABLED=0 \
	$(TOOLGC) go build $(BUILDFLAGS) -buildvcs=false -ldflags '$(LDFLAGS)' -o $$name ./server/chronik && \
	deploy/release archive $$name bin/site || exit 1; done
	@go run github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0 app -json -noserial -licenses=false \
	-main server/chronik -output dist/sbom.cdx.json .
	@sed -i.bak '/^ *"timestamp":/d' dist/sbom.cdx.json && rm dist/*.bak && $(CHECKSUMS)

release-check: ## check that two release builds of one commit are identical
	@$(MAKE) -s release && cp dist/SHA256SUMS /tmp/chronik-sums.$$$$ && $(MAKE) -s release >/dev/null && \
	cmp dist/SHA256SUMS /tmp/chronik-sums.$$$$; status=$$?; rm -f /tmp/chronik-sums.$$$$; exit $$status

packages: ## add the chart and the Python and TypeScript packages to dist/ (needs python3, npm)
	@mkdir -p dist
	helm=$$(./deploy/tool helm) && "$$helm" package deploy/helm/chronik --destination dist
	mv dist/chronik-$(RELEASE).tgz dist/chronik-chart-$(RELEASE).tgz
	api/sdk/python/run pack dist
	api/sdk/typescript/run pack dist
	@$(CHECKSUMS)

registry-chart: ## package the chart in bin/registry/, with the image repository IMAGE as its default
	helm=$$(./deploy/tool helm) && HELM=$$helm deploy/release chart '$(IMAGE)' bin/registry

BUILD_IMAGE = docker build --tag chronik:$(VERSION) --build-arg VERSION=$(VERSION) --build-arg 'COMMIT=$(COMMIT)'

image: ## build the container image chronik:VERSION (needs Docker)
	$(BUILD_IMAGE) .

release-image: ## add the arm64 and amd64 images to dist/, as files for "docker load" (needs Docker with BuildKit)
	@mkdir -p dist
	set -o pipefail; for arch in arm64 amd64; do $(BUILD_IMAGE) --platform linux/$$arch . && \
	docker save chronik:$(VERSION) | gzip -n >dist/chronik-image-$(VERSION)-linux-$$arch.tar.gz || exit 1; done
	@$(CHECKSUMS)

##@ Other

tools: ## find, download or build Helm, promtool and Jaeger
	./deploy/tool helm
	./deploy/tool promtool
	./deploy/jaeger build

help: ## list the targets
	@awk -F':.*## ' '/^##@ / {printf "%s%s\n", gap, substr($$0, 5); gap = "\n"} \
	/^[a-z0-9-]+:.*## / {printf "  %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)
