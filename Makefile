# `make help` lists what there is. Only Go is needed for run, build and test; the tools of `make check` are fetched as Go
# modules, pinned in tools/go.mod.

SHELL := bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

GO ?= go
# Where built programs go.
BIN := bin
TOOL := $(GO) tool -modfile=tools/go.mod
# Of the tags of a release, that of the client stands on the branch.
VERSION ?= $(shell (git describe --tags --always --dirty 2>/dev/null || echo 0.0.0-dev) | sed 's,^client/,,')
IMAGE ?= doubledutch
# Executions, not seconds: at the end of a duration a target can fail that has found nothing (go.dev/issue/75804, before Go 1.27).
FUZZTIME ?= 2000x
# Builds for coverage guidance, which compiles all packages anew.
FUZZBUILD ?= -fuzz .
BENCH ?= .
BENCHTIME ?= 1s

# Packages in which the race detector has nothing to find: those of ALONE, which only compute, and tests of whole processes, which choose for
# themselves what runs under it. Of both, RACED and SHORT do so nevertheless: a cluster with its command line, and a few minutes of the
# simulation, whose virtual hours would take real ones. With the tag plain, run does without what only Linux has.
ALONE := /internal/(locktable|command|simulation)$$
NO_RACE := $(ALONE)|/cmd/doubledutch$$|/test/
RACED := ./cmd/doubledutch -short -run '^(TestClusterOfThree|TestBackupUnderLoad)$$'
SHORT := ./internal/simulation -short -run '^TestSimulation$$'
# make quick tests what differs from BASE, and of the tests of whole programs those that WHOLE finds for a changed file.
BASE ?= main
WHOLE := s,^(test/[a-z0-9]+)/.*,./\1,p; s,^clients/(python|typescript|java)/.*,./test/\1,p; s,^(README|docs/).*,./test/readme,p; s,^deploy/.*,./test/deploy,p; s,^internal/console/.*,./test/console,p
TIMES ?= 300
# The race detector needs a C compiler. Without one the tests run without it, and say so. All else is built as it is shipped.
RACE := $(if $(filter 1,$(shell $(GO) env CGO_ENABLED)),-race)
GO_TEST := $(GO) test -json -exec '$(CURDIR)/$(BIN)/testsum measure'
RACE_TEST := $(if $(RACE),CGO_ENABLED=1) $(GO_TEST) $(RACE)
export CGO_ENABLED := 0
# As in a release, so that each package is compiled once.
export GOFLAGS += -trimpath
# Or each process under the race detector would linger for a second, of which the tests start hundreds.
export GORACE := atexit_sleep_ms=0
# The programs of Java, too, end before it pays to compile them well.
export JAVA_TOOL_OPTIONS ?= -XX:TieredStopAtLevel=1 -XX:+UseSerialGC
# Not from the cache: it does not know what the programs that the tests build and run are made of. And without vet, which make check runs
# on everything.
TESTFLAGS ?= -timeout 30m -count=1 -vet=off
# ./... leaves out the client, which is a module of its own.
ALL := ./... github.com/doubledutch-lock/doubledutch/client/...
PKGS ?= $(ALL)
# So is the server for users' tests.
DDTEST := client/ddtest
IN_DDTEST := cd $(DDTEST) && $(GO) tool -modfile=../../tools/go.mod
# A module of its own: the drivers of databases are no dependencies of the product.
FENCING := test/fencing
IN_FENCING := cd $(FENCING) && $(GO) tool -modfile=../../tools/go.mod
# Another one, for the clients of those with whom we compare ourselves.
BENCH_PEERS := bench
IN_BENCH := cd $(BENCH_PEERS) && $(GO) tool -modfile=../tools/go.mod
# And one for the clients in Go of other systems.
PROTOCOL_CLIENTS := test/protocols/clients/go
IN_PROTOCOL_CLIENTS := cd $(PROTOCOL_CLIENTS) && $(GO) tool -modfile=../../../../tools/go.mod

.PHONY: run build test test-compat check fmt-check platforms vet staticcheck errcheck deadcode tidy-check proto proto-check lint golden bench bench-failover bench-peers bench-scale bench-test release fuzz simulate torture fault-report quick often night search image python-tools protocol-clients protocol-suites clean help

# Not `go run`: that ends with an error when Ctrl-C has stopped the server in peace.
run: ## start a server in this directory
	@[ -e $(BIN)/doubledutch ] || echo 'building the server, which can take minutes the first time'
	@$(GO) build -trimpath -ldflags '-s -w -X main.buildVersion=$(VERSION)' -o $(BIN)/doubledutch ./cmd/doubledutch && exec $(BIN)/doubledutch serve

build: ## build bin/doubledutch, a static binary
	$(GO) build -trimpath -ldflags '-s -w -X main.buildVersion=$(VERSION)' -o $(BIN)/doubledutch ./cmd/doubledutch

# Whole runs of the program wait most of the time, and run three packages at once beside the tests under the race detector. What is ALONE knows
# no real time, and lets the others go first. In reverse order the torture begins first, which takes long.
test: ## run all tests of PKGS, concurrent packages under the race detector
	@$(if $(RACE),,echo 'no C compiler: the tests run without the race detector')
	@$(GO) build -C tools -o ../$(BIN)/testsum ./testsum
	@all=$$($(GO) list $(PKGS)); \
	alone=$$(grep -E '$(NO_RACE)' <<<"$$all" | grep -E '$(ALONE)' | xargs || true); \
	whole=$$(grep -E '$(NO_RACE)' <<<"$$all" | grep -vE '$(ALONE)' | sort -r | xargs || true); \
	racy=$$(grep -vE '$(NO_RACE)' <<<"$$all" | xargs || true); \
	racing=() waiting=() computing=(); \
	[ -z "$$racy" ] || racing+=("$(RACE_TEST) $(TESTFLAGS) $$racy"); \
	[ -z "$$whole" ] || waiting+=("$(GO_TEST) -p 3 $(TESTFLAGS) $$whole"); \
	[ -z "$$alone" ] || computing+=("nice -n 5 $(GO_TEST) $(TESTFLAGS) $$alone"); \
	if [ "$(PKGS)" = "$(ALL)" ]; then \
		export BUILT_DOUBLEDUTCH='$(CURDIR)/$(BIN)/built'; \
		$(GO) build -o $(BIN)/built/doubledutch ./cmd/doubledutch; \
		$(if $(RACE),CGO_ENABLED=1 $(GO) build -race -o $(BIN)/built/doubledutch-raced ./cmd/doubledutch;) \
		racing+=( \
			"$(RACE_TEST) $(TESTFLAGS) $(RACED)" \
			"$(GO_TEST) $(TESTFLAGS) -run Moved\$$ ./internal/node" \
			"$(GO_TEST) $(TESTFLAGS) -tags plain ./internal/supervise" \
			"cd $(DDTEST) && $(RACE_TEST) $(TESTFLAGS) ./..." \
			"cd tools && $(GO_TEST) $(TESTFLAGS) ./..." \
			"cd $(FENCING) && $(GO_TEST) $(TESTFLAGS) ./..." \
			"cd $(BENCH_PEERS) && $(GO_TEST) $(TESTFLAGS) -short ./..."); \
		computing=("$(if $(RACE),CGO_ENABLED=1) nice -n 5 $(GO_TEST) $(RACE) $(TESTFLAGS) $(SHORT)" "$${computing[@]}"); \
	fi; \
	$(BIN)/testsum "$${racing[@]}" -- "$${waiting[@]}" -- "$${computing[@]}"

test-compat: ## compare the public interfaces with the previous release, and run its tests against this build
	$(GO) test -tags compat $(TESTFLAGS) ./test/compat

check: fmt-check vet staticcheck errcheck deadcode tidy-check proto-check lint ## everything that is checked without running the product

fmt-check: ## all files are formatted
	@bad=$$($(TOOL) gofumpt -l .); \
	if [ -n "$$bad" ]; then echo "gofumpt would change:"; echo "$$bad"; exit 1; fi

# Everything that is built for others than this machine. What of it is run, and how, is in docs/contribute/testing.md.
PLATFORMS ?= linux/arm64 darwin/arm64 darwin/amd64 windows/amd64
platforms: ## build and vet for every platform of PLATFORMS
	@for p in $(PLATFORMS); do \
		echo "$$p"; export GOOS=$${p%/*} GOARCH=$${p#*/}; \
		$(GO) build -o /dev/null ./cmd/doubledutch; \
		$(GO) vet $(ALL); \
	done

vet: ## go vet
	$(GO) vet $(ALL)
	$(GO) vet -C $(DDTEST) ./...
	$(GO) vet -C tools ./...
	$(GO) vet -C tools/release ./...
	$(GO) vet -C $(FENCING) ./...
	$(GO) vet -C $(BENCH_PEERS) ./...
	$(GO) vet -C $(PROTOCOL_CLIENTS) ./...

staticcheck: ## staticcheck
	$(TOOL) staticcheck $(ALL)
	$(IN_DDTEST) staticcheck ./...
	$(IN_FENCING) staticcheck ./...
	$(IN_BENCH) staticcheck ./...
	$(IN_PROTOCOL_CLIENTS) staticcheck ./...

errcheck: ## no error is dropped without saying so, but for tools/errcheck.txt
	$(TOOL) errcheck -exclude tools/errcheck.txt $(ALL)
	$(IN_DDTEST) errcheck -exclude ../../tools/errcheck.txt ./...
	$(IN_FENCING) errcheck ./...
	$(IN_BENCH) errcheck ./...
	$(IN_PROTOCOL_CLIENTS) errcheck ./...

deadcode: ## nothing is unreachable, tests counted as callers
	@dead=$$($(TOOL) deadcode -test $(ALL)); \
	if [ -n "$$dead" ]; then echo "unreachable:"; echo "$$dead"; exit 1; fi

# For test/python, in an environment of their own.
python-tools: ## install what the tests of the Python client use into bin/python
	@[ -x $(BIN)/python/bin/pip ] || python3 -m venv $(BIN)/python
	@$(BIN)/python/bin/pip install --quiet --disable-pip-version-check -r clients/python/requirements-dev.txt

protocol-clients: ## install the clients of other systems that test/protocols lets lock here
	@[ -x $(BIN)/protocol-clients/bin/pip ] || /usr/bin/python3 -m venv --system-site-packages $(BIN)/protocol-clients
	@$(BIN)/protocol-clients/bin/pip install --quiet --disable-pip-version-check -r test/protocols/clients/requirements.txt
	@npm ci --prefix test/protocols/clients --ignore-scripts --loglevel=error
	@$(GO) build -C $(PROTOCOL_CLIENTS) -o $(CURDIR)/$(BIN)/protocol-clients/bin/clients .
	@rm -rf test/protocols/clients/java/target/jars # Maven leaves older versions there
	@mvn --quiet --batch-mode --file test/protocols/clients/java/pom.xml compile dependency:copy-dependencies

protocol-suites: ## run the test suites of other people's libraries against our doors: SUITES=DIR has checkouts of them
	@[ -d '$(SUITES)' ] || { echo 'usage: make protocol-suites SUITES=DIR, where DIR has checkouts of what test/protocols/suites/suites.txt lists'; exit 2; }
	@$(GO) build -o $(BIN)/doubledutch ./cmd/doubledutch && python3 test/protocols/suites/run.py $(BIN)/doubledutch '$(SUITES)'

tidy-check: ## go.mod and go.sum say what is used
	$(GO) mod tidy -diff
	$(GO) mod tidy -C client -diff
	$(GO) mod tidy -C $(DDTEST) -diff
	$(GO) mod tidy -C tools -diff
	$(GO) mod tidy -C tools/release -diff
	$(GO) mod tidy -C $(FENCING) -diff
	$(GO) mod tidy -C $(BENCH_PEERS) -diff
	$(GO) mod tidy -C $(PROTOCOL_CLIENTS) -diff
	$(GO) mod verify

PROTOS := $(sort $(wildcard internal/command/*.proto))
proto: ## generate the .pb.go files beside the .proto files of internal/command
	@mkdir -p $(BIN)
	@$(GO) build -modfile=tools/go.mod -o $(BIN)/protoc-gen-go google.golang.org/protobuf/cmd/protoc-gen-go
	protoc --plugin=$(BIN)/protoc-gen-go --go_out=. --go_opt=paths=source_relative $(PROTOS)

proto-check: ## the generated code is up to date (needs protoc)
	@command -v protoc >/dev/null || { echo 'no protoc: generated code not checked'; exit 0; }; \
	$(GO) build -modfile=tools/go.mod -o $(BIN)/protoc-gen-go google.golang.org/protobuf/cmd/protoc-gen-go; \
	dir=$$(mktemp -d); trap 'rm -rf "$$dir"' EXIT; \
	protoc --plugin=$(BIN)/protoc-gen-go --go_out="$$dir" --go_opt=paths=source_relative $(PROTOS); \
	for file in $(PROTOS:.proto=.pb.go); do \
		diff -u <(grep -v 'protoc  *v' "$$file") <(grep -v 'protoc  *v' "$$dir/$$file") || { echo 'run make proto'; exit 1; }; \
	done

lint: ## types and style of what is not written in Go
	@tools/lint

golden: ## write the golden files of a new version of the log (test/golden), never over those that are there
	$(GO) test ./internal/command ./internal/locktable ./internal/node -run 'Released' -args -update-golden

bench: ## run the benchmarks that BENCH selects
	$(GO) test -run '^$$' -bench '$(BENCH)' -benchmem -benchtime $(BENCHTIME) $(PKGS)

# One build for all targets of a package.
fuzz: ## run every fuzz target for FUZZTIME
	@mkdir -p $(BIN); \
	$(GO) list -f '{{.Dir}} {{.ImportPath}}' $(PKGS) | while read -r dir pkg; do \
		grep -qs '^func Fuzz' "$$dir"/*_test.go || continue; \
		$(GO) test -c $(FUZZBUILD) -o $(BIN)/fuzz.test "$$pkg"; \
		for target in $$(cd "$$dir" && "$(CURDIR)/$(BIN)/fuzz.test" -test.list '^Fuzz'); do \
			echo "$$pkg $$target"; \
			(cd "$$dir" && "$(CURDIR)/$(BIN)/fuzz.test" -test.run '^$$' -test.fuzz "^$$target$$" -test.fuzztime $(FUZZTIME) \
				-test.fuzzminimizetime 20x -test.fuzzcachedir "$$($(GO) env GOCACHE)/fuzz/$$pkg"); \
		done; \
	done

quick: ## test what a change touches, in less than two minutes
	@$(GO) build -C tools -o ../$(BIN)/testsum ./testsum
	@whole=$$({ git diff --name-only "$$(git merge-base HEAD $(BASE))"; git ls-files --others --exclude-standard; } | sed -nE '$(WHOLE)' | sort -u | xargs); \
	$(BIN)/testsum "$(GO) test -json -short -p 4 -parallel 4 -vet=off $$($(GO) list ./... | grep -v /test/ | xargs)" \
		-- "$(GO_TEST) -short -parallel 4 $(TESTFLAGS) github.com/doubledutch-lock/doubledutch/client/... $$whole"

often: ## run the tests whose names match TEST so many TIMES under the race detector
	@files=$$(grep -rlE --include='*_test.go' --exclude-dir=node_modules '^func ($(TEST))\(' .) && [ -n '$(TEST)' ] || { echo 'usage: make often TEST=TestThis [TIMES=300]'; exit 2; }; \
	for file in $$files; do \
		race='$(RACE)'; ! grep -q '^//go:build.*!race' "$$file" || race=; \
		CGO_ENABLED=$${race:+1} $(GO) test -C "$$(dirname "$$file")" $$race -vet=off -timeout 0 -failfast -count=$(TIMES) -run '^($(TEST))$$' .; \
	done

night: SEED := $(shell date +%s)
night: MINUTES := 60
night: FUZZTIME := 10000x
night: fuzz search simulate torture ## all long searches, with seeds of their own: SEED=N repeats them

STEPS ?= 50000000
search: ## compare the lock table with its model for STEPS entries, with seeds from SEED on
	LOCKTABLE_SEED=$(SEED) $(GO) test ./internal/locktable -run '^TestRandom$$' -v -timeout 0 -locktable.steps=$(STEPS)

HOURS ?= 8
SEED ?= 1
simulate: ## run clusters for HOURS of virtual time with faults, with seeds from SEED on
	$(GO) test ./internal/simulation -run '^TestSimulation$$' -v -timeout 0 -simulate.first=$(SEED) -simulate.seeds=$$(( $(HOURS) * 2 )) -simulate.minutes=30

MINUTES ?= 10
torture: ## break a cluster of real processes for MINUTES, and restart its nodes under the Go client for as long
	$(GO) test ./test/torture -run '^(TestTorture|TestClientHoldsThroughRollingRestarts)$$' -v -timeout 0 \
		-torture.minutes=$(MINUTES) -torture.rolling=$(MINUTES)

fault-report: ## run both for HOURS and MINUTES, and put what they have seen into docs/reference/fault-tests.md
	@mkdir -p $(BIN)
	$(MAKE) --no-print-directory simulate >$(BIN)/simulate.log
	$(MAKE) --no-print-directory torture >$(BIN)/torture.log
	tools/fault-report $(BIN)/simulate.log $(BIN)/torture.log

ROUNDS ?= 4
BESIDE ?=
bench-failover: ## measure how the loss of a leader is felt and what three nodes cost, in ROUNDS of a minute, by turns with the program BESIDE
	$(GO) test ./test/torture -run '^TestCompare$$' -v -timeout 0 -torture.compare=$(ROUNDS) -torture.beside=$(abspath $(BESIDE))

bench-peers: ## measure others at the same work (Redis, etcd, PostgreSQL, MariaDB, ZooKeeper) into docs/reference/performance.md, 12 minutes
	cd $(BENCH_PEERS) && $(GO) run . -root ..

bench-scale: ## measure a million locks, ten thousand waiters and the like into docs/reference/performance.md, 6 minutes
	cd $(BENCH_PEERS) && $(GO) run . -scale

bench-test: ## do the locks of those others exclude, as bench-peers uses them? What is not installed is skipped
	$(GO) test -C $(BENCH_PEERS) ./...

release: ## build archives, packages and checksums of VERSION for all platforms into dist
	$(GO) run -C tools/release . -version '$(VERSION)'

image: ## build the container image
	docker build --build-arg VERSION=$(VERSION) -t $(IMAGE) .

clean: ## remove what was built
	rm -rf $(BIN)

help: ## list what there is
	@grep -hE '^[a-z-]+:.*## ' Makefile | sed -E 's/^([a-z-]+):.*## /\1\t/' | expand -t 14
