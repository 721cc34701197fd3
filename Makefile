# Everything here needs only Go, except where a line says otherwise.
SHELL    := /bin/bash
RELEASE  := $(shell deploy/release version)
VERSION  ?= $(RELEASE)
COMMIT   ?= $(shell deploy/release commit)
FUZZTIME ?= 10s
SOAKTIME ?= $(FUZZTIME)
GUIDED   ?= -fuzz .
LDFLAGS  := -s -w -X main.version=$(VERSION) -X "main.commit=$(COMMIT)"

ifeq ($(RELEASE),)
$(error "deploy/release version" failed)
endif

# One way of compiling for everything, so that nothing is compiled twice.
export GOFLAGS     ?= -trimpath
export CGO_ENABLED ?= 0

# Tools and downloads that outlive a checkout.
CACHE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/chronik
compat compat-full test-s3: export CHRONIK_COMPAT_DIR ?= $(CACHE)/compat

# The compiler and the linker are faster with fewer garbage collections. Tests keep the
# default, because some measure memory. "make lint" vets.
TOOLGC := GOGC=400
GOTEST ?= go test
TEST   := $(TOOLGC) $(GOTEST) -vet=off -exec 'env -u GOGC'

.DEFAULT_GOAL := help
.PHONY: help build run cluster cluster-stop test race fuzz soak lint alerts gen clients realrun sim model browser browser-jaeger
.PHONY: bench bench-cluster bench-failover bench-tracing bench-accounts bench-kafka jaeger jaeger-stop jaeger-test trace-demo demo
.PHONY: api-check check-full cross docs lint-scripts race-full test-docs test-long test-proxies test-s3
.PHONY: compat compat-full chaos chaos-reference upgrade test-root helm tools release release-check check-clean clean
.PHONY: version packages image release-image lint-workflows
.PHONY: sdk sdk-check sdk-scenarios sdk-gen bench-sdk

help: ## list the targets
	@awk -F':.*## ' '/^[a-z-]+:.*## / {printf "  %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

build: ## build the static binary bin/chronik
	$(TOOLGC) CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags '$(LDFLAGS)' -o bin/chronik ./server/chronik

run: build ## build and run one node with its data in ./data (ARGS="--http …" adds flags)
	@exec ./bin/chronik serve --data-dir ./data $(ARGS)

cluster: build ## run three nodes on 127.0.0.1:8081 to 8083, with merged logs and data in ./data-cluster
	@exec ./deploy/cluster up

cluster-stop: ## stop the three nodes
	@./deploy/cluster down

# Packages that only "make test-long" tests completely, and the tests of test/servertest that "make test" runs too.
MODEL      := ./test/servertest/internal/model
LONG_ONLY  := ./test/servertest ./server/chronik ./server/client ./api/client $(MODEL)
CORE_TESTS := ^Test(Cluster|DefaultReplicationFactor|Reference)

# The longest packages start first. test/chaos, test/sdk and kafka/compat have their own targets.
TESTED = ./api ./kafka ./raft ./storage/plog ./server/http1 ./server/transactions ./storage/kv \
	$(filter-out $(addprefix %,$(LONG_ONLY:.%=%) /test/chaos /test/sdk /kafka/compat),$(shell go list -e -find ./...))

# Tests of whole nodes mostly wait: more of them at once than there are processors.
WAITING := -parallel 8 -p $(shell expr $$(getconf _NPROCESSORS_ONLN) + 3)

test: ## run unit tests and tests of whole nodes (needs only Go)
	@$(TEST) -run '$(CORE_TESTS)' ./test/servertest & \
	$(TEST) $(WAITING) $(TESTED); status=$$?; wait $$! && exit $$status

# Packages whose tests use test/long.
LONG = $(sort $(patsubst %/,./%,$(dir $(shell \
	grep -rl --include='*_test.go' -e 'chronik/test/long"' -e 'jsontest.Fuzz' api kafka raft server storage test web))))

# The model runs alone: its six nodes drop a follower after 700 ms, which they miss on a share of one processor.
test-long: ## test all cluster scenarios, the command line, the Go clients, and all that "make test" skips or shortens
	CHRONIK_TEST_LONG=1 $(TEST) $(WAITING) $(filter-out $(MODEL),$(LONG_ONLY) $(LONG))
	CHRONIK_TEST_LONG=1 $(TEST) $(MODEL)

test-docs: ## run the commands of the runbooks and operations guides against real processes (needs curl, jq, kcat, openssl, ss)
	CHRONIK_TEST_DOCS=1 $(TEST) -count=1 -parallel 4 -run '^Test(Runbook|SecurityPage|OperationsPages)$$' ./server/chronik

test-proxies: ## run documented requests, streams and uploads through nginx and HAProxy (needs both)
	CHRONIK_TEST_PROXIES=1 $(TEST) -count=1 -run '^TestProxies' ./server/chronik

test-s3: ## back up to and restore from SeaweedFS and MinIO (needs both, or micromamba; a JDK, Maven)
	minio=$$(./deploy/tool minio) && weed=$$(./deploy/tool weed) && \
	CHRONIK_TEST_MINIO=$$minio CHRONIK_TEST_WEED=$$weed $(TEST) -count=1 -p 1 -run '^TestS3Servers' ./server/chronik ./kafka/compat

# All tests of packages that use goroutines or locks, and a selection of those that start whole nodes.
RACE       := CGO_ENABLED=1 $(TEST) -race -short -timeout 15m
RACE_NODES := ./test/servertest ./api ./kafka ./server/chronik
RACE_TESTS := ThroughFailover|ThroughKill|ThroughAnyNode|GroupAtRandom|SharePartitions|SharesPartitions|LeaderLost|UnderLoad|$\
	ExactlyOnceOverHTTP|YearsLater|ReassignThrottled|WhileWritten|LongPoll|Shutdown|TakenAway|UsersOverHTTP|SearchPlaces|$\
	ReleasedData|ZeroRetention|ResponseWaits|UploadStream|KeyedUpload|ShareAQueue|PushFailover|PushFollowsSettings|$\
	DecodedReads|SchemaValidation|SchemaIDsThroughKills|BackupToObjectStore|JobStatesAndChanges|RateLimitOnOneNode|$\
	WebhookTestRequest|ScheduleLifecycle
CONCURRENT  = $(filter-out $(RACE_NODES),$(sort $(patsubst %/,./%,$(dir $(shell \
	grep -rlE --include='*.go' --exclude='*_test.go' --exclude-dir=drivers '/?sync(/[a-z]+)?"$$|^[[:space:]]+go ' api kafka raft server storage)))))

race: ## run concurrent code and selected node tests under the race detector (needs a C compiler)
	$(RACE) -p 3 -parallel 4 $(CONCURRENT)
	$(RACE) -parallel 4 -run '$(RACE_TESTS)' $(RACE_NODES)

race-full: ## run all of "make test" and "make test-long" under the race detector
	@CHRONIK_TEST_LONG=1 $(RACE) $(TESTED) $(LONG_ONLY)

check-full: ## run .ci/run, then the long variant of each check (takes hours; needs root)
	bash .ci/run
	.ci/archive
	.ci/ahead $(MAKE) race-full
	SIM_TIME=10m MODEL_TIME=30m $(MAKE) sim model fuzz soak realrun compat-full chaos-reference release-check
	CHRONIK_COMMANDS=10 $(MAKE) chaos
	$(MAKE) alerts TOOL_FLAGS=--source

FUZZED = $(sort $(patsubst %/,%,$(dir $(shell grep -rl --include='*_test.go' '^func Fuzz' api kafka raft server storage test web))))

fuzz: ## run each fuzz target for FUZZTIME (10s); "make fuzz/DIR" runs those of one package
	@$(MAKE) --no-print-directory $(FUZZED:%=fuzz/%)

fuzz/%:
	@tmp=$$(mktemp -d) && trap 'rm -rf "$$tmp"' EXIT && cache=$$(go env GOCACHE)/fuzz/chronik/$* && cd $* && \
	$(TOOLGC) go test -c -vet=off -ldflags=-w $(GUIDED) -o "$$tmp/fuzz.test" && \
	for name in $$(sed -n 's/^func \(Fuzz[A-Za-z0-9_]*\).*/\1/p' ./*_test.go); do echo "== $* $$name"; \
	"$$tmp/fuzz.test" -test.run '^$$' -test.fuzz "^$$name$$" -test.fuzztime $(FUZZTIME) -test.parallel 2 \
	-test.fuzzcachedir "$$cache" >"$$tmp/output" 2>&1 || { cat "$$tmp/output"; exit 1; }; done

soak: ## crash the storage engine at random moments for SOAKTIME (10s)
	$(TEST) -run '^TestSoak$$' -v -timeout 0 -parallel 4 ./storage/plog -soak $(SOAKTIME)

bench: build ## compare one node with the machine's limits and with NATS (BENCH_SHORT=1 for two minutes)
	cd test/bench && go run . -chronik ../../bin/chronik

bench-cluster: build ## compare three nodes with one node and with NATS R3 (BENCH_SHORT=1 for under three minutes)
	cd test/bench && go run . -cluster -chronik ../../bin/chronik

bench-tracing: build ## measure the cost of tracing: off, 1%, every request (BENCH_SHORT=1 for one minute)
	cd test/bench && go run . -tracing -chronik ../../bin/chronik

bench-accounts: build ## measure the cost of authentication, ACLs and TLS (BENCH_SHORT=1 for under two minutes)
	cd test/bench && go run . -accounts -chronik ../../bin/chronik

bench-kafka: build ## compare the Kafka listener with Apache Kafka (needs a JDK, Maven; BENCH_SHORT=1 for four minutes)
	cd test/bench && go run . -kafka -chronik ../../bin/chronik

bench-sdk: ## compare the Python and TypeScript clients with kafka-python and KafkaJS (needs python3, npm; BENCH_SHORT=1 for one round)
	go test -vet=off -run '^$$' -bench '^BenchmarkClients$$' -benchtime 1x ./test/sdk

bench-failover: ## measure the time from SIGKILL to the next acknowledged write, 20 times per node role (about two minutes)
	CHRONIK_FAILOVER=$${CHRONIK_FAILOVER:-20} $(TEST) -count=1 -timeout 30m -v -run '^TestFailover$$' ./test/chaos

MODULES := . test/bench test/released/apicheck deploy/check kafka/compat/drivers/go

lint: ## run gofmt, vet and staticcheck ("make test" checks the other source rules)
	@out=$$(gofmt -l .); test -z "$$out" || { echo "gofmt -w: $$out"; exit 1; }
	export $(TOOLGC); for module in $(MODULES); do \
	go -C $$module vet ./... && go -C $$module run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./... || exit 1; done
	cd test/bench && $(TEST) .

lint-scripts: ## run shellcheck, Ruff, and tsc --checkJs on the console (needs shellcheck, python3, npm)
	git grep -lE '^#!.*(/| )bash$$' -- ':!*.go' ':!*.md' | xargs shellcheck --severity=warning
	test -x "$(CACHE)/lint/bin/pip" || python3 -m venv "$(CACHE)/lint"
	"$(CACHE)/lint/bin/pip" install --quiet --disable-pip-version-check ruff==0.17.8
	"$(CACHE)/lint/bin/ruff" check --no-cache --line-length 140 api/clients kafka/compat/drivers/python
	web/typecheck/run

lint-workflows: ## check the GitHub workflows with actionlint
	actionlint=$$(./deploy/tool actionlint) && "$$actionlint" .github/workflows/*.yml

api-check: ## check that the Go API and openapi.yaml are compatible with the last release
	cd test/released/apicheck && $(TEST) . && go run .

cross: ## compile every package for macOS and Windows
	$(TOOLGC) GOOS=darwin GOARCH=arm64 go build ./...
	$(TOOLGC) GOOS=windows GOARCH=amd64 go build ./...

# A release is for all of them; CI builds each system and each processor once.
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64

CHECKSUMS := cd dist && rm -f SHA256SUMS && sha256sum * >SHA256SUMS && cat SHA256SUMS

version: ## copy the version in server/chronik/version.go to the image, the chart and the clients
	CHRONIK_UPDATE=1 $(TEST) -count=1 -run '^TestVersionIsCopied$$' ./test/tidy

release: ## build reproducible binaries and archives for Linux and macOS, an SBOM and SHA256SUMS in dist/ (needs Git)
	@rm -rf dist && mkdir -p dist && install -m 644 deploy/systemd/* dist/
	@for platform in $(PLATFORMS); do \
	name=dist/chronik-$(VERSION)-$${platform/\//-}; echo $$name; \
	GOOS=$${platform%/*} GOARCH=$${platform#*/} CGO_ENABLED=0 \
	$(TOOLGC) go build -trimpath -buildvcs=false -ldflags '$(LDFLAGS)' -o $$name ./server/chronik && \
	deploy/release archive $$name || exit 1; done
	@go run github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0 app -json -noserial -licenses=false \
	-main server/chronik -output dist/sbom.cdx.json . 2>/dev/null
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

image: ## build the container image chronik:VERSION (needs Docker)
	docker build --tag chronik:$(VERSION) --build-arg VERSION=$(VERSION) --build-arg 'COMMIT=$(COMMIT)' .

release-image: image ## add the image to dist/, as a file for "docker load" (needs Docker)
	@mkdir -p dist
	set -o pipefail; platform=$$(docker image inspect --format '{{.Os}}-{{.Architecture}}' chronik:$(VERSION)) && \
	docker save chronik:$(VERSION) | gzip -n >dist/chronik-image-$(VERSION)-$$platform.tar.gz
	@$(CHECKSUMS)

tools: ## find, download or build Helm, promtool and Jaeger
	./deploy/tool helm
	./deploy/tool promtool
	./deploy/jaeger build

helm: ## check the chart, the Compose file and the scripts in deploy/
	helm=$$(./deploy/tool helm $(TOOL_FLAGS)) && cd deploy/check && CHRONIK_HELM=$$helm $(TEST) -count=1 .

alerts: ## check the alert rules, the Prometheus configuration and the dashboard with promtool
	promtool=$$(./deploy/tool promtool $(TOOL_FLAGS)) && \
	(cd deploy/prometheus && "$$promtool" check config prometheus.yml compose.yml && "$$promtool" test rules alerts_test.yml) && \
	CHRONIK_PROMTOOL=$$promtool $(TEST) -count=1 -run '^TestPanels$$' ./test/servertest

gen: ## regenerate the control plane's server and client from openapi.yaml
	go generate ./api/...

docs: ## regenerate the tables in docs/ from the code
	CHRONIK_UPDATE=1 $(TEST) -count=1 -p 1 -run '^TestReference[A-Z]' \
	./api ./kafka ./kafka/compat ./server/chronik ./server/topicconfig ./test/servertest

clients: build ## test generated Go, Java, Python and TypeScript clients against live nodes (needs a JDK, Maven, node, python3)
	bash api/clients/run

sdk: sdk-check ## check the Python and TypeScript clients, then run the scenarios (needs python3, npm, nginx)
	@$(MAKE) --no-print-directory sdk-scenarios

sdk-check: build ## lint, type-check, test, package and install the Python and TypeScript clients (needs python3, npm)
	api/sdk/python/run check
	api/sdk/typescript/run check

sdk-scenarios: ## run the Python, TypeScript and Go clients through faults of real nodes (needs python3, npm, nginx)
	CHRONIK_TEST_SDK=1 $(TEST) -count=1 -parallel 3 ./test/sdk

sdk-gen: ## regenerate the generated code of the Python and TypeScript clients (needs python3, npm)
	api/sdk/python/run generate
	api/sdk/typescript/run generate

realrun: build ## write Go's source tree to a node that is killed halfway, and read it back (REALRUN_SHORT=1 for a subset)
	go run ./test/realrun -chronik bin/chronik

jaeger: ## start Jaeger in the background (builds it once if it is not installed)
	@./deploy/jaeger up

jaeger-stop: ## stop Jaeger
	@./deploy/jaeger down

trace-demo: build jaeger ## write one record to three nodes and print its trace and Jaeger URL
	@go run ./test/tracedemo -chronik bin/chronik

jaeger-test: build ## check a record's span tree through Jaeger's query API
	jaeger=$$(./deploy/jaeger build) && CHRONIK_JAEGER=$$jaeger $(TEST) -count=1 -v -run '^TestTraceInJaeger$$' ./test/tracedemo

sim: ## run the simulator for SIM_TIME (24h), starting at seed SIM_FROM; SIM_SEED=n replays one seed
	@if [ -n "$$SIM_SEED" ]; then $(TEST) -count=1 -v -run '^TestSeed$$' ./test/sim; else \
	SIM_SEEDS=$${SIM_SEEDS:-2000} SIM_TIME=$${SIM_TIME:-24h} $(TEST) -p 1 -count=1 -timeout 25h -v -run '^Test(Seeds|Mutants|Simulated.*)$$' \
	./server/internal/backup/uploader ./test/sim; fi

model: ## check all features under faults against a model for MODEL_TIME (5m); MODEL_SEED=n replays one seed
	@if [ -n "$$MODEL_SEED" ]; then $(TEST) -count=1 -v -run '^TestSeed$$' ./test/servertest/internal/model; else \
	MODEL_TIME=$${MODEL_TIME:-5m} $(TEST) -count=1 -timeout 0 -v -run '^Test(Seeds|Mutations)$$' ./test/servertest/internal/model; fi

# TestBrowser takes as long as the others together, so it must not wait for them.
browser: ## test every console screen in headless Chromium (needs it: apt-get install chromium-headless-shell)
	export CHRONIK_BROWSER=$${CHRONIK_BROWSER:-1}; $(TEST) -count=1 -timeout 14m -v -run '^TestBrowser$$' ./web & \
	$(TEST) -count=1 -timeout 14m -parallel 1 -v -run '^TestBrowser(Backup|Failures|Jobs|Login|Mirrors|Provider|Queues|Racks|Reference|Schedules|Schemas|SignedURL|Webhooks)$$' ./web; \
	status=$$?; wait $$! && exit $$status

demo: build ## start one node and Jaeger, and write one traced record (builds Jaeger once if it is not installed)
	@./deploy/demo

browser-jaeger: build ## test the link from a record in the console to its trace in Jaeger
	jaeger=$$(./deploy/jaeger build) && CHRONIK_JAEGER=$$jaeger CHRONIK_BROWSER=$${CHRONIK_BROWSER:-1} \
	$(TEST) -count=1 -timeout 3m -v -run '^TestBrowserJaeger$$' ./web

COMPAT ?= short

# librdkafka's tests mostly wait; the other suites need the processors.
compat: ## run third-party Kafka clients and their test suites (needs npm, python3, a C++ compiler, kcat, jq, a JDK, Maven)
	CHRONIK_COMPAT=$(COMPAT) $(TEST) -count=1 -timeout 3h -parallel 8 -v -run '^TestLibrdkafka$$' ./kafka/compat
	CHRONIK_COMPAT=$(COMPAT) $(TEST) -count=1 -timeout 3h -parallel 3 -v -skip '^TestLibrdkafka$$' ./kafka/compat

compat-full: ## run "make compat" including the slow tests
	$(MAKE) compat COMPAT=full

chaos: ## run all fault scenarios with real processes; two inject random faults for at least CHAOS_TIME (5m) each
	@mkdir -p bin
	CHAOS_TIME=$${CHAOS_TIME:-5m} $(TEST) -count=1 -timeout 3h -v -artifacts -outputdir $(CURDIR)/bin \
	-parallel 3 ./test/chaos

chaos-reference: ## run the reference scenario, then kill each node role CHAOS_ROUNDS (20) times under load
	CHAOS_ROUNDS=$${CHAOS_ROUNDS:-20} $(TEST) -count=1 -timeout 1h -v -run 'TestReference|TestVictims' ./test/chaos

upgrade: ## upgrade three nodes from each earlier release under load, with a rollback (needs the full Git history)
	CHRONIK_UPGRADE=1 $(TEST) -count=1 -timeout 14m -parallel 3 -v -run '^TestUpgrade' ./test/chaos

test-root: ## test a full disk, failing syncs, low memory, a network partition, the image and Compose (needs root, strace, ip)
	CHRONIK_TEST_ROOT=1 $(TEST) -count=1 -v -run 'TestRoot|SyncError|Image|Vanished' ./test/chaos ./server/chronik ./raft/wire ./storage/plog

check-clean: ## fail if the work tree has uncommitted changes
	@out=$$(git status --porcelain); test -z "$$out" || { echo "not committed:"; echo "$$out"; exit 1; }

clean: ## remove bin/ and dist/
	rm -rf bin dist
